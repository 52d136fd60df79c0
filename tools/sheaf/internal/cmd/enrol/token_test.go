package enrol

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/enrol"
	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestTokenFromTheEnvironment(t *testing.T) {
	hub, site := newTestHost(t), newTestHost(t)
	hub.sheaf("init --broker --endpoint "+porttest.Free(t), 0)
	token, path := hub.sheaf("invite plant", 0), filepath.Join(t.TempDir(), "token")
	site.sheaf("join --up", 2, "set SHEAF_TOKEN or SHEAF_TOKEN_FILE")
	t.Setenv(tokenFileVariable, path)
	site.sheaf("join --up", 2, "no token in "+path)
	clitest.WriteText(t, path, token+strings.Repeat(" ", maxTokenInput-len(token)))
	site.sheaf("join --up --timeout 10ms", 1, "repeat the command")
	clitest.WriteText(t, path, token+strings.Repeat(" ", maxTokenInput-len(token)+1))
	site.sheaf("join --up", 2, "cannot be read")
	t.Setenv(tokenVariable, token)
	site.sheaf("join --timeout 10ms", 1, "repeat the command")
}

func TestJoinedSiteStartsWithoutItsHub(t *testing.T) {
	hub, site := newTestHost(t), newTestHost(t)
	hub.sheaf("init --broker --endpoint "+porttest.Free(t), 0)
	used := hub.sheaf("invite plant", 0)
	token, err := enrol.ParseToken(used)
	clitest.Must(t, err, os.MkdirAll(filepath.Dir(site.DefaultConfig()), 0o755))
	clitest.WriteText(t, site.DefaultConfig(), `# Written by "sheaf join" for invitation `+token.ID()+` and key A.
key = "key"
address = "10.99.0.2"
forward = [{from = "tcp::1883", to = "10.99.0.1:1883"}]
peer = [{name = "hub", fingerprint = "`+token.Hub.String()+`", endpoint = "`+token.Endpoint+`", allowed = "10.99.0.1"}]`)
	for _, text := range []string{"", used} {
		t.Setenv(tokenVariable, text)
		if out := site.sheaf("join --up --timeout 10ms --forward :1883", 0, "the gateway runs"); strings.Contains(out, "Joining") {
			t.Errorf("the site joined again:\n%s", out)
		}
	}
	facts, err := configedit.ReadJoinFacts(site.DefaultConfig())
	clitest.Must(t, err, facts.Store(site.DefaultConfig()))
	site.dropComments()
	if out := site.sheaf("join --up --timeout 10ms --forward :1883", 0, "the gateway runs"); strings.Contains(out, "Joining") {
		t.Errorf("without comments, the site joined again:\n%s", out)
	}
	site.sheaf("join --up --forward 1884=10.99.0.1:1883", 0, `the [[forward]] table with from = "tcp:127.0.0.1:1884"`)
	t.Setenv(tokenVariable, used[:80])
	site.sheaf("join --up", 0, "the token is truncated", "the gateway runs")
	t.Setenv(tokenVariable, hub.sheaf("invite again", 0))
	site.sheaf("join --up --timeout 10ms", 0, "Joining the hub", "cannot enrol", "the gateway runs")
}

func TestForwardMistakesDoNotUseTheToken(t *testing.T) {
	for _, value := range []string{"1883=", "1883:1883", "mqtt", "=10.2.0.1:1", "0=10.2.0.1:1", "65536=10.2.0.1:1", "1=broker:1883", "1=10.2.0.1", "1=10.2.0.1:1 --forward 1=10.2.0.2:1"} {
		newTestHost(t).sheaf("join --forward "+value, 2, "--forward")
	}
}
