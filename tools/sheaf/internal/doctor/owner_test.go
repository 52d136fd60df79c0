package doctor

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestUnreadableFileIsTheOnlyFinding(t *testing.T) {
	for name, want := range map[string]string{"key": "FAIL key", "peers": "FAIL key", "invitations": "FAIL key", "sheaf.toml": "FAIL configuration"} {
		x, u := newServiceHub(t)
		delete(x.outputs, showService)
		var out strings.Builder
		d := x.doctor(t, &out)
		d.host.Root = filepath.Join(x.dir, "none")
		path := filepath.Join(x.dir, name)
		clitest.Must(t, os.Chmod(filepath.Join(x.dir, "key"), 0o644), os.Chown(path, 0, 0), os.Chmod(path, 0o700))
		var err error
		clitest.Must(t, u.Do(func() { err = d.run(t.Context()) }))
		want += " " + path + " cannot be read by this user, so nothing was checked fix: run doctor as the gateway's user, or try sudo 1 failure and 0 warnings"
		if got := strings.Join(strings.Fields(out.String()), " "); got != want || err == nil {
			t.Errorf("got %v and %q, want %q", err, got, want)
		}
	}
}

func TestRootIsNotTakenForTheUserOfARootlessGateway(t *testing.T) {
	x, u := newServiceHub(t)
	delete(x.outputs, showService)
	x.forward("tcp:127.0.0.1:1884")
	for _, name := range []string{"key", "sheaf.toml"} {
		clitest.Must(t, os.Chown(filepath.Join(x.dir, name), u.UID, u.GID))
	}
	t.Setenv("SUDO_UID", strconv.Itoa(u.UID))
	x.wantFinding("file access", "ok privileges the gateway's user, nobody,")
	x.wantFinding("control", "start it as nobody: sheaf up -c "+x.dir)
}
