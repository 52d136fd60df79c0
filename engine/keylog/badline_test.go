package keylog

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/internal/base/usertext"
	_ "sheaf/internal/testbed/testenv"
)

// The report has the file, the line number and the cause, and none of the line's text.
func TestBadLineIsReported(t *testing.T) {
	good := lineOf(1, "CLIENT_RANDOM", 48)
	for line, cause := range map[string]error{
		good[:len(good)-1]:                      errSecret,
		good[:len(good)-1] + "g":                errSecret,
		strings.Replace(good, "ab", "", 1):      errRandom,
		good + " " + good:                       errFields,
		strings.Fields(good)[2]:                 errFields,
		strings.ReplaceAll(good, " ", "\u00a0"): usertext.Explain(errFields, "\u00a0"),
		"\u201c" + good + "\u201d":              usertext.Explain(errFields, "\u201c"),
		strings.Repeat(good, 30):                errTooLong,
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			path, text := filepath.Join(t.TempDir(), "keys"), []byte("\ufeff"+good+end+end+line+end+"?"+end)
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
			live, replayed := NewStore(0), NewStore(0)
			live.Follow(FileConfig{Path: path})
			replayed.AddFile(path, text)
			for _, s := range []*Store{live, replayed} {
				if want := path + ": line 3: " + cause.Error(); s.FirstBadLine() != want || s.Stats().Lines != 1 {
					t.Errorf("got %q and %+v, want %q", s.FirstBadLine(), s.Stats(), want)
				}
				s.Close()
			}
		}
	}
}

func TestLineNumbersSurviveAnySplit(t *testing.T) {
	const text = "1\r\n\r\n3\r4\n\n6\r\n"
	for size := 1; size <= len(text); size++ {
		var l lines
		for part := range slices.Chunk([]byte(text), size) {
			l.add(part, func(b []byte, _ bool) {
				if len(b) > 0 && l.position() != "line "+string(b) {
					t.Errorf("in parts of %d bytes, line %s is called %s", size, b, l.position())
				}
			})
		}
	}
}
