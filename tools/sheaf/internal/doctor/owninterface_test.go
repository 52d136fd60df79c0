package doctor

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestOwnInterfaceIsNoConflict(t *testing.T) {
	socket := func(x *trial) string { return filepath.Join(x.dir, "c.sock") }
	answerBadly := func(mode os.FileMode) func(*trial) {
		return func(x *trial) {
			x.status = nil
			clitest.Must(x.T, os.Chmod(x.serve("unix", socket(x), nil, http.NotFound), mode))
		}
	}
	onlyFinding := []string{"FAIL control", "1 failure and 0 warnings"}
	for name, c := range map[string]struct {
		prepare func(*trial)
		want    []string
	}{
		"no status":     {answerBadly(0o600), onlyFinding},
		"unsafe socket": {answerBadly(0o666), onlyFinding},
		"lost socket": {func(x *trial) {
			x.status = nil
			x.config = strings.Replace(x.config, "[tun]", "[tun]\nfallback = 'route'", 1)
		}, onlyFinding},
		"control off": {func(x *trial) { x.config = strings.Replace(x.config, socket(x), "off", 1) }, []string{"skip interface sheaf0"}},
		"renamed":     {func(x *trial) { x.status.Device = "earlier0" }, []string{"ok interface sheaf0 belongs", "ok routes sheaf0 has"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := &trial{T: t, fakeHost: newFakeHost(t)}
			x.start()
			x.net.Interface("sheaf0").IsTUN = true
			c.prepare(x)
			out := x.report()
			clitest.WantWords(t, out, c.want...)
			if regexp.MustCompile(`(FAIL|warn) +(address|routes|interface)`).MatchString(out) {
				t.Errorf("want no failure or warning about addresses, routes or the interface in:\n%s", out)
			}
		})
	}
}

func TestAnotherGatewaysInterfaceIsAConflict(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.start()
	x.net.Interface("sheaf0").IsTUN = true
	out, _ := x.examine(t, nil)
	clitest.WantWords(t, out, "FAIL address 10.99.0.1 is already assigned to sheaf0")
}
