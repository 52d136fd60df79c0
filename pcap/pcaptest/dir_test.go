package pcaptest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestOthers(t *testing.T) {
	at := t.TempDir()
	if err := os.Mkdir(filepath.Join(at, "inside"), 0o755); err != nil {
		t.Fatal(err)
	}
	if path, missing := others(at, ""); path != "" || missing == "" {
		t.Errorf("without a name: %q, %q", path, missing)
	}
	for name, want := range map[string]string{
		"inside":                    filepath.Join(at, "inside"),
		filepath.Join(at, "inside"): filepath.Join(at, "inside"),
	} {
		if got, missing := others(at, name); got != want || missing != "" {
			t.Errorf("%q: %q, %s; want %q", name, got, missing, want)
		}
	}
	if _, missing := others(at, "nowhere"); !strings.Contains(missing, "at nowhere: CAPTURES=") {
		t.Errorf("a folder that is not there: %q", missing)
	}
}

func TestOwn(t *testing.T) {
	if _, err := os.Stat(filepath.Join(Own(t), "README.md")); err != nil {
		t.Error(err)
	}
}
