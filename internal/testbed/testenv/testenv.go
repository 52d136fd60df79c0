// Package testenv keeps tests from inheriting the settings of the shell that starts them. Each package whose tests
// create temporary files imports it for that side effect, which also works under a plain "go test".
//
//   - The umask is 022, so files and directories get the modes that the tests expect.
//   - Temporary files are in /tmp, because the path of a Unix socket has room for no longer directory.
//   - The variables that change how sheaf behaves are unset.
//
// A test's child processes keep what that test has set for them.
package testenv

import (
	"os"
	"strings"

	"sheaf/internal/base/system"
)

// appliedVariable is set in a test process and its children.
const appliedVariable = "SHEAF_TEST_ENVIRONMENT"

// inherited lists the variables that a user, sudo or systemd may have set, and that sheaf reads.
const inherited = `SHEAF_CONFIG SHEAF_TOKEN SHEAF_TOKEN_FILE SUDO_COMMAND SUDO_UID SUDO_GID
	CREDENTIALS_DIRECTORY NOTIFY_SOCKET LISTEN_FDNAMES WATCHDOG_PID WATCHDOG_USEC SSLKEYLOGFILE`

func init() {
	if os.Getenv(appliedVariable) != "" {
		return
	}
	os.Setenv(appliedVariable, "1")

	setUmask(0o022)
	for name := range strings.FieldsSeq(inherited) {
		os.Unsetenv(name)
	}

	if holdsPrograms("/tmp") {
		os.Setenv("TMPDIR", "/tmp")
		os.Unsetenv("GOTMPDIR") // The testing package would prefer it.
	}
}

// holdsPrograms reports whether tests can write programs to a directory and run them. If /tmp is read-only or
// mounted with noexec, the user's own TMPDIR is the better choice.
func holdsPrograms(dir string) bool {
	f, err := os.CreateTemp(dir, "sheaf-test")
	if err != nil {
		return false
	}
	defer os.Remove(f.Name())
	defer f.Close()

	return f.Chmod(0o700) == nil && system.Access(f.Name(), system.Search) == nil
}
