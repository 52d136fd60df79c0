//go:build unix

package set

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestUnreadableKeyNamesItsOwner(t *testing.T) {
	key := filepath.Join(t.TempDir(), "broker.key")
	if err := os.WriteFile(key, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	owner := os.Geteuid()
	if owner == 0 {
		owner = clitest.OtherUser
		clitest.Must(t, os.Chown(key, owner, owner))
	}
	belongs := fmt.Sprintf("%s belongs to user %d", key, owner)
	for _, c := range []struct {
		cause          error
		user           int
		sudo           advice.Sudo
		want, unwanted string
	}{
		{fs.ErrPermission, owner + 1, advice.SudoNeedless, belongs + ", so run the gateway or its container", "try sudo"},
		{fs.ErrPermission, owner + 1, advice.SudoAlways, belongs + "; try sudo", "its container"},
		{fs.ErrPermission, owner, advice.SudoNeedless, "permission denied", belongs},
		{fs.ErrNotExist, owner + 1, advice.SudoNeedless, "does not exist", belongs},
	} {
		err := fmt.Errorf("--key: %w", &fs.PathError{Op: "open", Path: key, Err: c.cause})
		got := cli.Explain(explainOwner(err, c.user, c.sudo)).Error()
		if !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("got %q, want %q without %q", got, c.want, c.unwanted)
		}
	}
}

func TestKeyOfRootDoesNotAdviseRunningAsRoot(t *testing.T) {
	if got, want := accessAdvice(0, 1883), "let user 1883 read it"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
