package set

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/version"
	"sheaf/tools/sheaf/internal/clitest"
)

// The previous program may keep running after an upgrade.
func TestPageOfAGatewayWithoutTokensCausesAWarning(t *testing.T) {
	for name, test := range map[string]struct {
		release, tokenFile string
		isOpen             bool
	}{
		"this release":        {release: version.Number},
		"0.14.0":              {isOpen: true},
		"0.14.0 with a token": {tokenFile: "token"},
	} {
		l, err := net.Listen("unix", filepath.Join(t.TempDir(), "c"))
		clitest.Must(t, err)
		gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			json.NewEncoder(w).Encode(engine.Status{Version: test.release})
		})}
		go gateway.Serve(l)
		defer gateway.Close()

		var out strings.Builder
		c := command{
			out: &out, errs: &out, client: engine.NewClient(l.Addr().String()),
			cfg: &engine.Config{HTTP: "127.0.0.1:9477", HTTPTokenFile: test.tokenFile},
		}
		c.writePage(t.Context())
		if isOpen := strings.Contains(out.String(), "without a token"); isOpen != test.isOpen {
			t.Errorf("%s: set prints\n%swant a warning: %t", name, &out, test.isOpen)
		}
	}
}
