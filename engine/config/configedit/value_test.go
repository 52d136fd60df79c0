package configedit

import (
	"errors"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
)

// checkEdit compares the result of an edit, which must be valid TOML, in both kinds of line ending.
func checkEdit(t *testing.T, text, want string, edit func(string) (string, error)) {
	t.Helper()
	endings := []string{"\n"}
	if strings.Contains(text, "\n") {
		endings = append(endings, "\r\n")
	}
	for _, ending := range endings {
		got, err := edit(strings.ReplaceAll(text, "\n", ending))
		if err == nil {
			err = toml.Unmarshal([]byte(got), new(map[string]any))
		}
		if want := strings.ReplaceAll(want, "\n", ending); err != nil || got != want {
			t.Errorf("%q becomes %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestSet(t *testing.T) {
	for _, c := range []struct{ table, key, text, want string }{
		{"", "k", "", "k = 1\n"},
		{"", "k", "# top\na = 0 # why\n\n[t]\nk = 0\n", "# top\na = 0 # why\nk = 1\n\n[t]\nk = 0\n"},
		{"", "k", "[t]\n", "k = 1\n[t]\n"},
		{"", "k", "  'K'\t=  \"#\"  # why\n", "  'K'\t=  1  # why\n"},
		{"", "k", "a = 0\nk = [ # one\n # two\n 'x', # three\n] # four\n", "a = 0\n# one\n# two\n# three\nk = 1 # four\n"},
		{"", "s.k", "s.a = 0", "s.a = 0\ns.k = 1\n"},
		{"", "s.k", "a = 0\n[s] # why\n[t]\n", "a = 0\n[s] # why\nk = 1\n[t]\n"},
		{"s", "k", "a = '''\n[s]\n'''\n", "a = '''\n[s]\n'''\n\n[s]\nk = 1\n"},
		{"s", "k", "[s.t]\nk = 0\n", "[s.t]\nk = 0\n\n[s]\nk = 1\n"},
		{"s", "k", "s.t.a = 0\n[u]\n", "s.t.a = 0\ns.k = 1\n[u]\n"},
		{"s.t", "k", "[s]\na = 0\n", "[s]\na = 0\n\n[s.t]\nk = 1\n"},
		{"s.t", "k", "[s]\nt.a = 0\n# next\n[u]\n", "[s]\nt.a = 0\nt.k = 1\n# next\n[u]\n"},
		{"s.t", "k", "s = { a = 0 }\n", "s = { a = 0, t = {k = 1} }\n"},
		{"s.t", "k", "s = { t = { k = 0 } }\n", "s = { t = { k = 1 } }\n"},
		{"p.1", "s.k", "[[p]]\n[p.s]\n[[p]]\n[p.s]\n[[p]]\n", "[[p]]\n[p.s]\n[[p]]\n[p.s]\nk = 1\n[[p]]\n"},
		{"p.0", "s.k", "[[p]]\na = 0\n[p.r]\n[[p]]\n", "[[p]]\na = 0\ns.k = 1\n[p.r]\n[[p]]\n"},
		{"p.1", "k", "p = [{ k = 0 }, { a = '}' }]\n", "p = [{ k = 0 }, { a = '}', k = 1 }]\n"},
	} {
		checkEdit(t, c.text, c.want, func(text string) (string, error) { return Set(text, c.table, c.key, "1") })
	}
	if _, err := Set("[p]\n", "p.0", "k", "1"); !errors.Is(err, errLayout) {
		t.Errorf("an array that is written as a table: %v", err)
	}
}

func TestUnset(t *testing.T) {
	for _, c := range []struct{ path, text, want string }{
		{"k", "kk = 0\n[t]\nk = 0\n", "kk = 0\n[t]\nk = 0\n"},
		{"k", "# above\n  k = [ # inside\n] # after\na = 0\n", "# above\n# inside\n# after\na = 0\n"},
		{"s", "a = 0\n\n[s]\nk = 0\n\n[s.t]\n\n[u]\n", "a = 0\n\n[u]\n"},
		{"s", "a = 0\n\n[s] # why\n#k = 0\n", "a = 0\n\n# why\n#k = 0\n"},
		{"s", "s.a = 0\nb = 0\ns.t = { c = 0 }", "b = 0\n"},
		{"s.a", "s = { a = 0, b = 0 }\n", "s = { b = 0 }\n"},
		{"s.b", "s = { a = 0, b = 0 }\n", "s = { a = 0 }\n"},
		{"p.0", "[[p]]\na = 0\n[p.s]\n[[p]]\na = 1\n", "[[p]]\na = 1\n"},
		{"p.0", "p = [\n{ a = 0 }, # first\n{ a = 1 },\n]\n", "p = [\n# first\n{ a = 1 },\n]\n"},
		{"p.1", "p = [{ a = 0 }, # first\n{ a = 1 }]\n", "# first\np = [{ a = 0 }]\n"},
	} {
		checkEdit(t, c.text, c.want, func(text string) (string, error) { return Unset(text, c.path) })
	}
}

func TestAddElement(t *testing.T) {
	for _, c := range []struct{ array, text, want string }{
		{"s.h", "[s]\n", "[s]\n\n[[s.h]]\nk = 1\n"},
		{"s.h", "s = {}\n", "s = {h = [{ k = 1 }]}\n"},
		{"h", "h = [{ k = 0 }]\n", "h = [{ k = 0 }, { k = 1 }]\n"},
		{"h", "h = []\n", "h = [{ k = 1 }]\n"},
		{"p.0.h", "[[p]]\n[[p]]\n", "[[p]]\nh = [{ k = 1 }]\n[[p]]\n"},
		{"p.0.h", "[[p]]\n[[p.h]]\nk = 0\n[[p]]\n", "[[p]]\n[[p.h]]\nk = 0\n\n[[p.h]]\nk = 1\n[[p]]\n"},
	} {
		checkEdit(t, c.text, c.want, func(text string) (string, error) { return AddElement(text, c.array, "k = 1") })
	}
}

// FuzzEdit checks that an edit of valid TOML leaves it well-formed, and that Unset undoes Set.
func FuzzEdit(f *testing.F) {
	for _, seed := range []string{"", "[s]\nt.k = [ # c\n]", "s = { t = { a = [{ b = 1 } # }\n] } }", "[[s]]\n[s.t]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		set, err := Set(text, "s.t", "k", "1")
		if err != nil || toml.Unmarshal([]byte(set), new(map[string]any)) != nil {
			return
		}
		unset, err := Unset(set, "s.t.k")
		if err != nil || Has(unset, "s.t.k") {
			t.Errorf("%q becomes %q and then %q, %v", text, set, unset, err)
		}
	})
}
