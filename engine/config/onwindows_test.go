package config

import (
	"os"
	"path/filepath"
	"testing"

	"sheaf/internal/base/system/systemtest"
)

func TestWindowsUsesOnlyAnExistingSystemFile(t *testing.T) {
	month := filepath.Join(systemtest.FakeWindows(t), "month")
	if !isDenied(month) {
		t.Error("a missing file may be created, want it denied")
	}

	if err := os.WriteFile(month, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if isDenied(month) {
		t.Error("an existing file is denied, want it to stay in use")
	}
}
