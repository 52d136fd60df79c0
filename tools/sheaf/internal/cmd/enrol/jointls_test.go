package enrol

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

const tunTable = "[tun]\naddress = ['10.99.0.2/32']"

// writeSite gives the host the key and the configuration of a site that has joined.
func (h *testHost) writeSite(tables, endpoint string) {
	dir := filepath.Dir(h.DefaultConfig())
	clitest.Must(h.t, os.MkdirAll(dir, 0o755))
	key, err := tunnel.GenerateKey()
	clitest.Must(h.t, err)
	clitest.Must(h.t, key.Save(filepath.Join(dir, "key")))
	text := fmt.Sprintf(`# Written by "sheaf join" for invitation a and key b.
key = "key"
%s
[[peer]]
name = "hub"
fingerprint = "%v"
endpoint = %q
allowed = ["10.99.0.1/32"]
`, tables, tunnel.Fingerprint{1}, endpoint)
	clitest.Must(h.t, os.WriteFile(h.DefaultConfig(), []byte(text), 0o644))
}

func TestOnlyAJoinedSiteNeedsNoToken(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("join --tls", 2, "empty")
	h.writeSite(tunTable, porttest.Free(t))
	h.sheaf("join --tls --timeout 10ms", 1, "Asking the hub", "repeat the command")
	h.sheaf("join --tls --up --timeout 10ms", 0, "starting without --tls", "the gateway runs")
}

func TestJoinSaysWhatTLSDevicesNeed(t *testing.T) {
	const grant = `{"routes": ["10.99.0.1/32"], "named_broker": {"name": "broker.test", "port": 8883, "backends": ["10.99.0.1:1883"],
		"passthrough": ["10.99.0.1:443", "10.99.0.1:8443"]}}`
	const forward = "address = ['10.99.0.2/32']\n[[forward]]\nfrom = 'tcp:127.0.0.1:18883'\nto = "
	var g enrol.Grant
	clitest.Must(t, json.Unmarshal([]byte(grant), &g))
	for tables, wants := range map[string][]string{
		tunTable:                     {"tls-ca.crt", "10.99.0.1 broker.test", "address=/broker.test/10.99.0.1", "local=/broker.test/", "keep the provider's CA", "only: 443, 8443.", "sheaf peer add-subnet", "--endpoint"},
		forward + "'10.99.0.1:8883'": {"127.0.0.1 broker.test", "port 18883", "only on loopback", `from = "tcp:127.0.0.1:443"`, `to = "10.99.0.1:8443"`},
		strings.Replace(forward, "127.0.0.1", "", 1) + "'10.99.0.1:8883'": {"address=/broker.test/ADDRESS_OF_THIS_HOST", `from = "tcp::443"`},
		forward + "'10.99.0.1:1883'":                                      {"No local port"},
	} {
		h := newTestHost(t)
		h.writeSite(tables, "broker.test:4747")
		c := joinCommand{host: h.Host, config: h.DefaultConfig()}
		var out strings.Builder
		clitest.Must(t, c.explainTLS(&out, &g))
		clitest.WantWords(t, out.String(), wants...)
		if strings.Contains(out.String(), "address=/broker.test/127.") {
			t.Errorf("the LAN gets a loopback address:\n%s", &out)
		}
	}
}
