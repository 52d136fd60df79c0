package credentials

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A gateway must not wait for a writer that never comes.
func TestFIFOIsRefusedWithoutAWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.crt")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := readFile(path, false); !strings.Contains(fmt.Sprint(err), "not a regular file") {
		t.Errorf("the error is %v", err)
	}
}
