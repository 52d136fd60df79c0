package usertext

import (
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "price = '4 €/GB' # 𝄞\r\n", "\xff\xfea"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Decode([]byte(text))
		if !utf8.ValidString(text) || strings.Contains(text, BOM) {
			return
		}
		units := utf16.Encode([]rune(BOM + text))
		little, _ := binary.Append(nil, binary.LittleEndian, units)
		big, _ := binary.Append(nil, binary.BigEndian, units)
		for _, saved := range []string{text, BOM + text, strings.ReplaceAll(text, "\n", "\n"+BOM), string(little), string(big)} {
			if got := Decode([]byte(saved)); string(got) != text {
				t.Errorf("%q: got %q, want %q", saved, got, text)
			}
		}
	})
}

func TestExplain(t *testing.T) {
	for text, want := range map[string]string{
		"a\u00a0b": "no-break space (U+00A0)", "\u2009": "typographic space", "„a“": "typographic quote", "’": "typographic quote",
		"–json": "typographic dash", "a" + BOM: "byte-order mark", "\u200b": "invisible character",
	} {
		if err := Explain(Explain(io.EOF, text), text); !errors.Is(err, io.EOF) || strings.Count(err.Error(), want) != 1 {
			t.Errorf("%q: got %v, want %q once", text, err, want)
		}
	}
	if Explain(io.EOF, `"Zürich" - 4 €`) != io.EOF || Explain(nil, "“") != nil {
		t.Error("an explanation was added without a cause")
	}
}
