package main

import (
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// A testFleet is a running hub with the site "clients", whose clients reach an echo server.
type testFleet struct {
	*clitest.Pair
	t        *testing.T
	stopSite func()
}

const consent = "settings_from = 'broker'\n"

// newTestFleet adds keys and tables to the site's file.
func newTestFleet(t *testing.T, keys, tables string) *testFleet {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	t.Cleanup(func() { server.Close() })
	go func() {
		for c, err := server.Accept(); err == nil; c, err = server.Accept() {
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	f := &testFleet{Pair: clitest.NewPair(t, server.Addr().String()), t: t}
	clitest.WriteText(t, f.Clients, keys+clitest.ReadText(t, f.Clients)+tables)
	prepender(t, f.Broker)("month_file = 'month'")
	started(t, f.Broker)
	f.stopSite, _, _ = started(t, f.Clients)
	eventually(t, "the site", func() bool { return f.peer(f.Broker).Up })
	return f
}

// run runs a command for one gateway, and checks its exit code and output.
func (f *testFleet) run(configPath, line string, code int, wants ...string) string {
	f.t.Helper()
	got := sheaf(f.t, nil, append(strings.Fields(line), "-c", configPath)...)
	if got.Code != code {
		f.t.Fatalf("%s gives %+v, want the exit code %v", line, got, code)
	}
	clitest.WantWords(f.t, got.Stdout+got.Stderr, wants...)
	return got.Stdout
}

func (f *testFleet) peer(configPath string) status.Peer {
	path, err := config.ReadControlPath(configPath)
	clitest.Must(f.t, err)
	s, err := engine.NewClient(path).Status(f.t.Context())
	clitest.Must(f.t, err)
	return s.Peers[0]
}

func (f *testFleet) awaitSplit(what string, ok func(status.Split) bool) {
	f.t.Helper()
	for _, configPath := range []string{f.Broker, f.Clients} {
		eventually(f.t, what, func() bool {
			s := f.peer(configPath).Split
			return s != nil && ok(*s)
		})
	}
}

// connect returns a connection that has carried data.
func (f *testFleet) connect() (c net.Conn) {
	f.t.Helper()
	eventually(f.t, "the forward", func() bool {
		c, _ = net.Dial("tcp", f.Local)
		return c != nil
	})
	f.t.Cleanup(func() { c.Close() })
	clitest.Must(f.t, c.SetDeadline(time.Now().Add(time.Minute)))
	_, err := c.Write([]byte("x"))
	clitest.Must(f.t, err)
	_, err = c.Read(make([]byte, 1))
	clitest.Must(f.t, err)
	return c
}

func TestSetSwitchesSplitMode(t *testing.T) {
	reconnect := "run: sudo sheaf set --reconnect -c "
	if os.Geteuid() != 0 {
		reconnect = "run: sheaf set --reconnect -c "
	}
	for name, tables := range map[string]string{"without a table": "", "with the table of an older join": "[split]\n"} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet(t, consent, tables)
			earlier := f.connect()
			f.run(f.Broker, "set split.window=20ms", cli.ExitOK, "split.enabled true set for all sites", "In effect: 1 site (clients)",
				"Still in packet mode: 1 connection", reconnect+f.Broker)
			f.run(f.Clients, "set", cli.ExitOK, "split.window 20ms the hub", "window 5ms default")
			f.awaitSplit("the count", func(s status.Split) bool { return s.Active && s.PacketMode == 1 })
			f.run(f.Broker, "status", cli.ExitOK, "1 still in packet mode", reconnect+f.Broker)

			f.run(f.Broker, "set --reconnect", cli.ExitOK, "Resetting 1 connection")
			if _, err := earlier.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
				t.Fatalf("the client was not reset: %v", err)
			}
			f.connect()
			f.awaitSplit("a split connection", func(s status.Split) bool { return s.Connections == 1 && s.PacketMode == 0 })

			f.run(f.Broker, "set --site clients split=off", cli.ExitOK, "In effect: 1 site")
			f.awaitSplit("packet mode", func(s status.Split) bool { return s.Off && s.Connections == 0 })
			f.connect()
			if out := f.run(f.Broker, "status", cli.ExitOK) + f.run(f.Clients, "status", cli.ExitOK); strings.Contains(out, "packet mode") {
				t.Errorf("status warns of what was asked for:\n%s", out)
			}
			f.run(f.Broker, "set", cli.ExitOK, "Set differently with --site: 1 site (clients (split.enabled))")
			f.run(f.Broker, "set --site clients --unset split.enabled --reconnect", cli.ExitOK, "Resetting 1 connection")
		})
	}
}

func TestSetHeartbeat(t *testing.T) {
	f := newTestFleet(t, consent, "")
	await := func(want time.Duration) {
		t.Helper()
		f.awaitSplit("a heartbeat of "+want.String(), func(s status.Split) bool { return s.Heartbeat == want })
	}
	f.run(f.Broker, "set split.window=2m", cli.ExitOK, "Accepted, but the split.heartbeat of 1m0s can end split.window early: 1 site")
	await(time.Minute)
	f.run(f.Broker, "set split.heartbeat=5m", cli.ExitOK, "In effect: 1 site")
	await(5 * time.Minute)
	f.run(f.Broker, "set --site clients split.heartbeat=10m", cli.ExitOK, "In effect: 1 site")
	await(10 * time.Minute)
	f.run(f.Broker, "set --local split.heartbeat=3m", cli.ExitOK, "applied it, but", "a peer's split.heartbeat applies if it is shorter")
	await(3 * time.Minute)
	f.run(f.Broker, "set --site clients split.heartbeat=9m", cli.ExitOK, "Accepted, but the hub's own split.heartbeat of 3m0s is shorter")
	f.run(f.Broker, "set", cli.ExitOK, "Accepted, but the hub's own split.heartbeat of 3m0s is shorter")
}

func TestSetCautionsAgainstALongConfirmWindow(t *testing.T) {
	f := newTestFleet(t, consent, "")
	for _, scope := range []string{"", "--site clients ", "--local "} {
		f.run(f.Broker, "set "+scope+"split.confirm_window=5s", cli.ExitOK, "common clients time out", "Store and forward")
		f.run(f.Broker, "set "+scope+"split.window=4s", cli.ExitOK, "late, also a request at QoS 0", "split.urgent")
	}
}

func TestSetLocal(t *testing.T) {
	f := newTestFleet(t, "", "")
	f.connect()
	f.run(f.Broker, "set profile=metered", cli.ExitFailing, "lacks settings_from", "1 site (clients)")
	f.run(f.Clients, "set split.heartbeat=30s", cli.ExitOK, "split.enabled true this gateway's file")
	f.run(f.Broker, "set --local split=on --reconnect", cli.ExitOK, "Resetting 1 connection")
	f.awaitSplit("split mode", func(s status.Split) bool { return s.Heartbeat == 30*time.Second })
	f.run(f.Clients, "set --unset split", cli.ExitOK)
	f.awaitSplit("packet mode", func(s status.Split) bool { return !s.Active })
}

func TestSetReportsSitesWithoutTheChange(t *testing.T) {
	f := newTestFleet(t, consent+"window = '9ms'\n", "")
	f.run(f.Broker, "set window=7ms", cli.ExitFailing, "keeps its own window")
	f.run(f.Broker, "set --site clients", cli.ExitOK, "7ms set for all sites, but the site keeps its own window")
	f.run(f.Broker, "set split=on", cli.ExitOK, "In effect: 1 site")
	f.run(f.Clients, "set split=off", cli.ExitFailing, "change them on the hub", "saved, but it is not in effect")
	f.run(f.Broker, "set --site clients budget=2GB", cli.ExitOK, "The gateway has applied it")
	f.run(f.Broker, "peer list --bill", cli.ExitOK, "2.0 GB")
	f.run(f.Broker, "set budget=1GB", cli.ExitOK, "Set differently with --site: 1 site (clients (budget))")
	f.run(f.Broker, "set --unset window", cli.ExitOK, "window 5ms default", "unless the site's own file sets the key")

	f.stopSite()
	eventually(t, "the site to leave", func() bool { return !f.peer(f.Broker).Connected })
	f.run(f.Broker, "set quiet=2ms", cli.ExitOK, "Offline, and updated at the next connection: 1 site (clients)")
	f.run(f.Clients, "set", cli.ExitOK, "split.enabled true the hub", "No gateway answered")
	f.run(f.Clients, "set ack_wait=0", cli.ExitOK, "when it next starts")
	f.run(f.Clients, "set --reconnect", cli.ExitUnusable, "no gateway is running")
}

func TestSetKnowsNothingOfASiteThatHasNotConnected(t *testing.T) {
	f := &testFleet{Pair: clitest.NewPair(t, "127.0.0.1:1"), t: t}
	clitest.WriteText(t, f.Broker, clitest.ReadText(t, f.Broker)+"[[sites.hub]]\nname = 'broker'\nendpoint = '127.0.0.1:1'\nfingerprint = '"+f.Prints[1]+"'\n")
	started(t, f.Broker)
	f.run(f.Broker, "set --unset hub", cli.ExitOK, "Offline, and updated at the next connection: 1 site")
}

func TestSetCommandsTakeTurns(t *testing.T) {
	f := newTestFleet(t, consent, "")
	var commands sync.WaitGroup
	for _, key := range []string{"window", "quiet", "ack_wait", "ping_wait"} {
		commands.Go(func() {
			if got := sheaf(t, nil, "set", key+"=7ms", "-c", f.Broker); got.Code != cli.ExitOK {
				t.Errorf("setting %s gives %+v, want success", key, got)
			}
		})
	}
	commands.Wait()
	f.run(f.Clients, "set", cli.ExitOK, "window 7ms the hub", "quiet 7ms", "ack_wait 7ms", "ping_wait 7ms")
}

func TestSetMistakesChangeNothing(t *testing.T) {
	f := newTestFleet(t, consent, "")
	before, other := clitest.ReadText(t, f.Broker), clitest.Edited(t, f.Broker)
	for line, want := range map[string]string{
		"set profile=metered split.window=16m":   "at most 15m; nothing has changed",
		"set profile":                            "expected KEY=VALUE",
		"set --site nobody window=1ms":           `no site "nobody"`,
		"set --site= window=1ms":                 "needs the name",
		"set --site a --site clients window=1ms": "once for each site",
		"set --site clients --local":             "either",
		"set --unset windows":                    "unknown key",
	} {
		f.run(f.Broker, line, cli.ExitUnusable, want)
	}
	f.run(f.Clients, "set --site broker window=1ms", cli.ExitUnusable, "run the command on the hub")
	f.run(other, "set window=1ms", cli.ExitUnusable, "uses another configuration", "taken back")
	if clitest.ReadText(t, f.Broker) != before || clitest.ReadText(t, other) != before {
		t.Error("a file has changed")
	}
	prepender(t, f.Broker)("billing_day = 9")
	f.run(f.Broker, "set", cli.ExitOK, "billing_day 1 default", "The files differ")
}
