package enrol

import (
	"bufio"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
)

func TestInitUpCreatesTheHubOnlyOnce(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --up --broker --metrics 65536", cli.ExitUnusable, "--metrics")
	h.sheaf("init --up --broker --metered", cli.ExitOK, "Wrote", "the gateway runs")
	h.sheaf("init --up --broker 4222", cli.ExitOK, "are ignored", "the gateway runs")
	if !h.isMetered() {
		t.Error("the second start has replaced the configuration")
	}
}

func TestInitUpRestartsWithAFullPipe(t *testing.T) {
	h := newTestHost(t)
	h.sheaf("init --up --broker", cli.ExitOK, "Wrote")

	output, stdout := io.Pipe()
	defer output.Close()
	cmd := newInit(func() *hostsetup.Host { return h.Host }, func(*cobra.Command, string) error { return nil })
	cmd.SetOut(stdout)
	clitest.Must(t, cmd.ParseFlags([]string{"--up", "--broker", "-c", h.DefaultConfig()}))
	clitest.Must(t, cmd.RunE(cmd, nil))

	if line, err := bufio.NewReader(output).ReadString('\n'); !strings.Contains(line, "are ignored") {
		t.Errorf("a late reader gets %q and %v", line, err)
	}
}

func TestReplicasThatStartTogetherAllRun(t *testing.T) {
	h := newTestHost(t)
	inspect := func(_ *cobra.Command, path string) error {
		cfg, err := engine.LoadConfig(path)
		if err != nil {
			return err
		}
		return cfg.Inspect()
	}
	var replicas sync.WaitGroup
	for range 8 {
		cmd := newInit(func() *hostsetup.Host { return h.Host }, inspect)
		cmd.SetOut(new(strings.Builder))
		if err := cmd.ParseFlags([]string{"--up", "--metered", "--broker", "-c", h.DefaultConfig()}); err != nil {
			t.Fatal(err)
		}
		replicas.Go(func() {
			if err := cmd.RunE(cmd, nil); err != nil {
				t.Error(err)
			}
		})
	}
	replicas.Wait()
}
