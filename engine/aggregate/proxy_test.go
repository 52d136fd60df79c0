package aggregate

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/parsers/parsertest"
)

// afterHeader puts a header before the first piece that is not empty.
func afterHeader(header string, pieces ...string) []string {
	pieces = slices.DeleteFunc(pieces, func(p string) bool { return p == "" })
	pieces[0] = header + pieces[0]
	return pieces
}

func TestSecretAfterAProxyHeaderChangesNoLaterFrame(t *testing.T) {
	eachLogin(t, func(t *testing.T, sample int, _ parsertest.LoginSample) {
		headers := parsertest.ProxyHeaders(1)
		for i, header := range []string{headers[0], headers[2]} {
			wantNoLeak(t, fmt.Sprint("version ", i+1), Config{}, sample, func(s parsertest.LoginSample) [][]byte {
				packets := (&dialler{Client: 1, port: s.Port, isSplit: (sample+i)%2 == 0}).dial(afterHeader(header, s.Greeting, s.Login)...)
				return append(packets, packets[1:]...) // The segments are also resent.
			})
		}
	})
}

func TestProxyHeaderChangesNoSecretWhereverItIsCut(t *testing.T) {
	eachLogin(t, func(t *testing.T, _ int, s parsertest.LoginSample) {
		m := newMerger(t, Config{})
		client := 0
		marked := func(isSplit bool, pieces ...string) string {
			client++
			return strings.Join(markedBytes(t, m, (&dialler{Client: client, port: s.Port, isSplit: isSplit}).dial(pieces...)...), "")
		}

		for _, loginCut := range []int{0, 1, len(s.Login) - 10} {
			want := marked(false, s.Greeting, s.Login[:loginCut], s.Login[loginCut:])
			for _, header := range parsertest.ProxyHeaders(1) {
				for _, cut := range []int{0, 1, 15, len(header) - 1, len(header)} {
					rest := afterHeader(header[cut:], s.Greeting, s.Login[:loginCut], s.Login[loginCut:])
					if got := marked(cut%2 == 0, append([]string{header[:cut]}, rest...)...); got != want {
						t.Fatalf("%.30q, cut at %d, login cut at %d: the secrets are %q, want %q", header, cut, loginCut, got, want)
					}
				}
			}
		}
	})
}

func TestLateLoginAfterAProxyHeaderIsSecret(t *testing.T) {
	login := parsertest.ProxyHeaders(1)[2] + mqttLogin("meter", "user", rightSecret)
	packets := (&dialler{port: 1883}).dial(login, "\x30\x06\x00\x03a/b1")
	if got := markedBytes(t, newMerger(t, Config{}), packets[0], packets[2], packets[1]); got[2] != rightSecret {
		t.Errorf("the secrets are %q, want the password", got)
	}
}

func TestOnlyTheSameClientOfAProxyRepeatsASecret(t *testing.T) {
	login := mqttLogin("meter", "user", rightSecret)
	for i, first := range parsertest.ProxyHeaders(1) {
		for client, want := range map[int]bool{1: true, 2: false} {
			p := newPair(t, Config{})
			p.sendFrame((&dialler{Client: 1, port: 1883}).dial(first + login)...)
			p.sendFrame((&dialler{Client: 1, Port: 1, port: 1883}).dial(parsertest.ProxyHeaders(client)[i] + login)...)
			if isRepeat := !bytes.Contains(p.frame, []byte(rightSecret)); isRepeat != want {
				t.Errorf("%.30q, then client %d: the password is sent as a repeat: %t, want %t", first, client, isRepeat, want)
			}
		}
	}
}

func TestDecryptedProxyHeaderSeparatesItsClients(t *testing.T) {
	var sizes [2]int
	for i, secret := range []string{rightSecret, wrongSecret} {
		l := newTLSLane(t, Config{}, 4)
		l.pass(1, l.decrypted(1, parsertest.ProxyHeaders(1)[0]+mqttLogin("meter", "user", secret)).Segments(true, true))
		before := l.bytes[sealtest.Client]
		l.pass(1, l.decrypted(2, parsertest.ProxyHeaders(2)[0]+mqttLogin("meter", "user", rightSecret)).Segments(true, true))
		sizes[i] = l.bytes[sealtest.Client] - before
	}
	if sizes[0] != sizes[1] {
		t.Errorf("another client's connection takes %d bytes with a right guess, and %d with a wrong one", sizes[0], sizes[1])
	}
}
