package configedit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
)

const factsOfFormat1 = `{"version": 1, "name": "plant-7", "invitation": "k3", "key": "abc-def",
	"invited": {"lans": ["10.1.0.0/24"], "brokers": ["10.99.0.1:1883"], "managed": ["10.99.0.1:1883"]}}`

func TestReadJoinFacts(t *testing.T) {
	const stored, commented = "plant-7 k3 abc-def [10.1.0.0/24] [10.99.0.1:1883] [10.99.0.1:1883]", "old i k [] [] []"
	const comments = `# Written by "sheaf join" for invitation i and key k.` + "\n# The hub calls this site old.\n"
	padding := strings.Repeat(" ", config.MaxFileSize-len(factsOfFormat1))
	for name, c := range map[string]struct{ file, want, problem string }{
		"format 1":       {factsOfFormat1, stored, "<nil>"},
		"at the limit":   {factsOfFormat1 + padding, stored, "<nil>"},
		"past the limit": {factsOfFormat1 + padding + " ", commented, "sheaf.join"},
		"only comments":  {"", commented, "<nil>"},
		"damaged":        {factsOfFormat1[:40], commented, "damaged"},
		"later format":   {`{"version": 2}`, commented, "version 2 needs a newer sheaf"},
	} {
		path := filepath.Join(t.TempDir(), "sheaf.toml")
		for file, text := range map[string]string{path: comments, JoinFactsPath(path): c.file} {
			if text == "" {
				continue
			}
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		f, err := ReadJoinFacts(path)
		n := f.Invited()
		got := fmt.Sprintf("%s %s %s %v %v %v", f.Name, f.Invitation, f.Key, n.LANs, n.Brokers, n.Managed)
		if got != c.want || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s: got %s and %v", name, got, err)
		}
	}
}

func FuzzJoinFacts(f *testing.F) {
	f.Add(factsOfFormat1)
	f.Fuzz(func(t *testing.T, text string) {
		parseComments(text)
		facts, err := parseJoinFacts([]byte(text))
		if err != nil && facts.JoinFacts != (JoinFacts{}) {
			t.Errorf("got %+v with %v", facts, err)
		}
	})
}
