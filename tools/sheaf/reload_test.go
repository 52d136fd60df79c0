package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// expectOutput runs a command line and checks its exit code and a part of its output.
func expectOutput(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	if got := sheaf(t, nil, args...); got.Code != code || !strings.Contains(got.Stdout+got.Stderr, want) {
		t.Errorf("%q: got %+v, want exit code %d and %q", args, got, code, want)
	}
}

// prepender returns a function that writes a file's present contents again, after a prefix.
func prepender(t *testing.T, path string) func(prefix string) {
	original, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return func(prefix string) {
		if err := os.WriteFile(path, append([]byte(prefix+"\n"), original...), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReloadReportsResult(t *testing.T) {
	p, peers := clitest.NewPair(t, "127.0.0.1:1"), t.TempDir()
	prepender(t, p.Clients)("peers_dir = '" + peers + "'")
	prepend, reload := prepender(t, p.Clients), []string{"reload", "-c", p.Clients}
	expectOutput(t, cli.ExitUnusable, "no gateway is running", reload...)
	started(t, p.Clients)

	prepend("\ufeffbudget = '7MB'\nmonth_file = 'month'")
	expectOutput(t, cli.ExitOK, "reloaded: 1 peer, 1 route", reload...)
	expectOutput(t, cli.ExitOK, "is routed", "route", "add", "10.7.0.0/24", "broker", "-c", p.Clients, "--save", p.Clients)
	expectOutput(t, cli.ExitOK, `{"peers":1,"routes":2}`, append(reload, "--json")...)
	prepend("budgt = '8MB'")
	expectOutput(t, cli.ExitUnusable, `line 1: unknown key "budgt"`, reload...)
	expectOutput(t, cli.ExitOK, `"budget_bytes": 7000000`, "status", "--json", "-c", p.Clients)
	prepend("stall = '9 s'")
	expectOutput(t, cli.ExitFailing, "not applied: restart the gateway to change stall", reload...)
	prepend("")
	if err := os.WriteFile(filepath.Join(peers, "bad.toml"), []byte("allowed = 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, cli.ExitFailing, "bad.toml", reload...)
}

func TestLogLevelNeedsOnlyAReload(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	prepend := prepender(t, p.Broker)
	prepend("log = 'error'")
	_, _, log := started(t, p.Broker)
	run := func(code int, want string, args ...string) {
		t.Helper()
		expectOutput(t, code, want, append(args, "-c", p.Broker)...)
	}
	logInfo := func(subnet string) { run(cli.ExitOK, "is routed", "route", "add", subnet, "clients") }

	logInfo("10.77.1.0/24")
	prepend("")
	run(cli.ExitOK, "reloaded", "reload")
	logInfo("10.88.1.0/24")
	prepend("log = 'WARN'")
	run(cli.ExitOK, "reloaded", "reload")
	prepend("log = 'loud'")
	run(cli.ExitUnusable, "expected debug, info, warn or error", "reload")
	logInfo("10.77.2.0/24")
	prepend("log = 'debug'")
	run(cli.ExitOK, "reloaded", "reload")
	logInfo("10.88.2.0/24")
	eventually(t, "the last line", func() bool { return log.Count("prefix=10.88.2.") > 0 })
	if log.Count("prefix=10.88.1.") == 0 || log.Count("prefix=10.77.") > 0 {
		t.Errorf("the log is:\n%s", log)
	}
}

func TestUnusableMonthFileOnlyWarns(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	prepend := prepender(t, p.Clients)
	prepend("month_file = '.'")
	startPair(t, p)
	expectOutput(t, cli.ExitOK, "is a directory", "status", "-c", p.Clients)
	expectOutput(t, cli.ExitOK, "warning: monthly usage: not saved", "reload", "-c", p.Clients)
	prepend("month_file = 'month'")
	if got := sheaf(t, nil, "reload", "-c", p.Clients); got.Code != cli.ExitOK || got.Stderr != "" {
		t.Errorf("with a usable file: %+v", got)
	}
}

func TestFlagSpellings(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	startPair(t, p)
	expectOutput(t, cli.ExitOK, sheaf(t, nil, "version").Stdout, "--version")
	expectOutput(t, cli.ExitOK, "2 of 2", "ping", "broker", "-c", p.Clients, "-c", "2", "-i", "1 ms")
	expectOutput(t, cli.ExitOK, "broker", "status", "-c", "absent", "--control", p.Control, "--sort", "Name")
	expectOutput(t, cli.ExitUnusable, "no such file", "status", "-c", "absent")
	expectOutput(t, cli.ExitUnusable, "typographic dash", "version", "–json")
	const capture = "../../testdata/fanout-10-ipv6.pcap.gz"
	expectOutput(t, cli.ExitUnusable, "typographic quote", "replay", "--price", "“4", "EUR/GB”", capture)
	expectOutput(t, cli.ExitOK, `"currency":"EUR","price_per_gb":4.5,"budget_bytes":500000000`, "replay", "--json", "--price=4,50 eur/gb", "--budget=500MB",
		"--profile=Metered", "--carrier=TLS", "--compress=Off", "--similarity=Event, Name", "--isolate=Flows", "--protocol=MQTT@1884", "--pad=16 B", capture)
}

// Every command, including any that is added later, must use the shared flag types.
func TestAllCommandsShareFlagTypes(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" && (f.Value.Set("1 d") != nil || f.Value.String() != "24h0m0s") {
				t.Errorf("%s --%s does not accept days", cmd.CommandPath(), f.Name)
			}
		})
		if cmd.Flag("control") != nil && cmd.Flag("config") == nil {
			t.Errorf("%s has --control but no --config", cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRoot())
}
