package tabledir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestListLimit(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.toml", "b.toml", ".hidden.toml", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if files, err := List(dir, 2); err != nil || len(files) != 2 {
		t.Errorf("at the limit: %v, %v", files, err)
	}
	if files, err := List(dir, 1); err == nil || !strings.Contains(err.Error(), dir+" has more than 1 files") {
		t.Errorf("past the limit: %v, %v", files, err)
	}
}
