//go:build unix

package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// reportVariable makes the test binary print its settings instead of running tests.
const reportVariable = "SHEAF_TEST_REPORT"

func TestMain(m *testing.M) {
	if os.Getenv(reportVariable) != "" {
		fmt.Printf("%03o %s %q", syscall.Umask(0), os.TempDir(), os.Getenv("SHEAF_CONFIG"))
		return
	}
	m.Run()
}

func TestOnlyChildrenOfTestsInherit(t *testing.T) {
	if !holdsPrograms("/tmp") {
		t.Skip("needs a /tmp that is writable and allows programs")
	}
	for applied, want := range map[string]string{"": `022 /tmp ""`, "1": `077 /long "own.toml"`} {
		cmd := exec.Command("sh", "-c", `umask 077 && exec "$0"`, os.Args[0])
		cmd.Env = append(os.Environ(),
			reportVariable+"=1", appliedVariable+"="+applied, "TMPDIR=/long", "SHEAF_CONFIG=own.toml")
		if got, err := cmd.Output(); err != nil || !strings.HasPrefix(string(got), want) {
			t.Errorf("%s=%s: got %s and %v, want %s", appliedVariable, applied, got, err, want)
		}
	}
}
