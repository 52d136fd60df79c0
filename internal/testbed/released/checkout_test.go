package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestParallelTestsExtractOneCommit(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull) // The user may sign commits, or have hooks.
	const script = `git init -q && echo text >file && git add file && git -c user.name=test -c user.email=test@example.com commit -qm test`
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("creating the repository: %v: %s", err, out)
	}
	dir := filepath.Join(t.TempDir(), "cache", "HEAD")
	var tests sync.WaitGroup
	for range 8 {
		tests.Go(func() {
			if err := extract("HEAD", dir); err != nil {
				t.Error(err)
			}
			if text, err := os.ReadFile(filepath.Join(dir, "file")); string(text) != "text\n" {
				t.Errorf("the file has %q: %v", text, err)
			}
		})
	}
	tests.Wait()
}
