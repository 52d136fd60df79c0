package enrol

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/tunnel"
)

var sampleToken = Token{Hub: tunnel.Fingerprint{1, 2, 31: 3}, Endpoint: "gw.example.net:4747", secret: secret{4, 5, 15: 6}}

// sampleText pins version 1, because factory images keep their tokens for years.
const sampleText = "sheaf1_2c0g40000000000000000000000000000000000000000000000061050000000000000000000001k7ewq6ay31dnr6rs9edsjq8ehm6wt3e5t0ensg"

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestTokenSpellings(t *testing.T) {
	if got := sampleToken.Text(); got != sampleText {
		t.Errorf("got %s", got)
	}
	for _, text := range []string{
		sampleText, strings.ToUpper(sampleText), "\ufeff " + sampleText + "\r\n", "“" + sampleText + "”", "`" + sampleText + "`",
		sampleText[:40] + "\r\n\u00a0 " + sampleText[40:], strings.NewReplacer("0", "O", "1", "l").Replace(sampleText),
	} {
		if got, err := ParseToken(text); got != sampleToken || err != nil {
			t.Errorf("parsing %q gives the error %v, want the sample token", text, err)
		}
	}
	if got := fmt.Sprint(sampleToken); got != "token for invitation "+sampleToken.ID() {
		t.Errorf("a token prints as %s", got)
	}
}

func TestDamagedTokens(t *testing.T) {
	for i := len("sheaf1_"); i < len(sampleText); i++ {
		_, err := ParseToken(sampleText[:i])
		wantError(t, err, "truncated")
		for _, c := range tokenAlphabet {
			if got, err := ParseToken(sampleText[:i] + string(c) + sampleText[i+1:]); err == nil && got != sampleToken {
				t.Fatalf("%c at %d gives another token", c, i)
			}
		}
	}
	for text, want := range map[string]string{
		" \n": "empty", "TOKEN": "not a token", sampleText[3:]: "not a token", "sheaf2_abc": "upgrade sheaf",
		sampleText + "0": "too long", sampleText + "…": "invalid character", sampleText[:20] + "z" + sampleText[21:]: "wrong character",
		Token{Endpoint: "a\"\nkey:1"}.Text(): "expected the HOST:PORT",
	} {
		_, err := ParseToken(text)
		wantError(t, err, want)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(sampleText)
	f.Add(Token{Endpoint: strings.Repeat("a", 253) + ":1"}.Text())
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			if again, err := ParseToken(token.Text()); again != token {
				t.Errorf("the token does not survive a round trip: %v", err)
			}
		}
	})
}
