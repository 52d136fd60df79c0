package flakes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	_ "sheaf/internal/testbed/testenv"
)

func TestFlakesListsWhatFails(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	script, err := filepath.Abs("flakes.sh")
	if err != nil {
		t.Fatal(err)
	}
	const tests = `package m; import ("os"; "os/signal"; "syscall"; "testing")
func TestAwaitsAFreeze(t *testing.T) { c := make(chan os.Signal, 1); signal.Notify(c, syscall.SIGCONT); <-c }
func TestFine(t *testing.T) {}
func TestExits(t *testing.T) { os.Exit(3) }
func TestOnce(t *testing.T) { if os.Mkdir("mark", 0700) == nil { t.Error("by chance") } }`
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", fstest.MapFS{"go.mod": {Data: []byte("module m\n")}, "m_test.go": {Data: []byte(tests)}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		runs, tests string
		passes      bool
		end         string
	}{
		{"1", "Fine|Freeze", true, "0 of 1 runs have failed.\n"},
		{"2", "Fine|Once", false, "1 of 2 runs have failed.\n  m TestOnce: 1 of 2\n"},
		{"1", "Exits", false, "1 of 1 runs have failed.\n  m: 1 of 1\n"},
		{"0", "Fine", false, "expected 1 or more\n"},
	} {
		out, err := exec.Command(script, c.runs, "-vet=off", "-timeout=1m", "-run", c.tests, ".").CombinedOutput()
		if (err == nil) != c.passes || !strings.HasSuffix(string(out), c.end) {
			t.Errorf("%s runs of %s: %v:\n%s", c.runs, c.tests, err, out)
		}
	}
}
