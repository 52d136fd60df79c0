package enrol

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// runGateway runs the gateway of a configuration until the test ends.
func runGateway(t *testing.T, config string) {
	load := func() (*engine.Config, error) { return cli.LoadConfig(config) }
	cfg, err := load()
	clitest.Must(t, err)
	g, err := engine.New(cfg, slog.New(slog.DiscardHandler))
	clitest.Must(t, err)
	g.SetConfigSource(load)
	done := make(chan error)
	go func() { done <- g.Run(t.Context()) }()
	t.Cleanup(func() { clitest.Must(t, <-done, g.Close()) })
}

func TestReloaderAsksOnlyForNecessaryRestarts(t *testing.T) {
	for name, c := range map[string]struct {
		reloader
		old, edited string
		want        string // want is empty if the gateway can keep running.
	}{
		"no change":              {},
		"another route":          {old: `"10.2.0.0/24"`, edited: `"10.2.0.0/24", "10.3.0.0/24"`},
		"another address":        {old: `"10.99.0.1"`, edited: `"10.99.0.7"`, want: "restart the gateway to change address"},
		"an invalid file":        {old: "address", edited: "adress"},
		"a token, but no tunnel": {reloader: reloader{hasEnrolled: true}, want: "not connected"},
		"no socket":              {old: "control =", edited: "control = 'off' #"},
		"no socket for a change": {reloader: reloader{isChanged: true}, old: "control =", edited: "control = 'off' #", want: "no control socket"},
	} {
		t.Run(name, func(t *testing.T) {
			c.config = clitest.NewPair(t, "127.0.0.1:1").Clients
			runGateway(t, c.config)
			clitest.WriteText(t, c.config, strings.Replace(clitest.ReadText(t, c.config), c.old, c.edited, 1))
			err := c.reload(t.Context())
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestDamagedPeerFileCausesNoRestart(t *testing.T) {
	config := clitest.Edited(t, clitest.NewPair(t, "127.0.0.1:1").Broker, "listen =", "peers_dir = 'peers'\nlisten =")
	peers := filepath.Join(filepath.Dir(config), "peers")
	clitest.Must(t, os.Mkdir(peers, 0o700))
	runGateway(t, config)
	clitest.WriteText(t, filepath.Join(peers, "plant.toml"), "allowed = ")
	clitest.Must(t, reloader{config: config}.reload(t.Context()))
}

func TestReloaderRecognisesItsOwnGateway(t *testing.T) {
	config := clitest.NewPair(t, "127.0.0.1:1").Clients
	r := reloader{config: config}
	if r.isRunning(t.Context()) {
		t.Error("a stopped gateway counts as running")
	}
	runGateway(t, config)
	if !r.isRunning(t.Context()) {
		t.Error("the running gateway was not found")
	}
	clitest.WriteText(t, config, strings.Replace(clitest.ReadText(t, config), "clients.key", "broker.key", 1))
	if r.isRunning(t.Context()) {
		t.Error("a gateway with another key counts as this one")
	}
}
