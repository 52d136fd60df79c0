package configedit

import (
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestWrittenOutlastsTheFactsAndIsBounded(t *testing.T) {
	t.Chdir(t.TempDir())
	var keys []string
	for i := range maxDigests + 1 {
		keys = append(keys, fmt.Sprint(i))
		if err := os.WriteFile(keys[i], pem.EncodeToMemory(&pem.Block{Type: "KEY", Bytes: []byte(keys[i])}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := errors.Join(RecordWritten("a.toml", keys[:maxDigests]...), RecordWritten("a.toml", "a.toml"), JoinFacts{Name: "a"}.Store("a.toml"))
	if w := ReadWritten("a.toml"); err != nil || !w.Config || !w.Has(keys[0]) || w.Has(keys[maxDigests]) || w.Has("missing") {
		t.Errorf("at the bound: %v, %v", w, err)
	}
	err = RecordWritten("a.toml", keys[maxDigests])
	facts, _ := ReadJoinFacts("a.toml")
	if w := ReadWritten("a.toml"); err != nil || w.Has(keys[0]) || !w.Has(keys[maxDigests]) || facts.Name != "a" {
		t.Errorf("past the bound: %v, %v, %v", w, facts, err)
	}
}

// A refused join leaves such a record, and the user may then restore a site from a backup.
func TestRecordWithoutFactsLeavesThemToTheComments(t *testing.T) {
	file := filepath.Join(t.TempDir(), "sheaf.toml")
	comment := []byte(`# Written by "sheaf join" for invitation abc and key def.`)
	if err := errors.Join(RecordWritten(file), os.WriteFile(file, comment, 0o600)); err != nil {
		t.Fatal(err)
	}
	if facts, err := ReadJoinFacts(file); err != nil || facts.Invitation != "abc" {
		t.Errorf("got %+v and %v", facts, err)
	}
}
