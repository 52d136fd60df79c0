package main

import (
	"bytes"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"sheaf/engine"
	"sheaf/engine/wire"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

// doctorOn runs `sheaf doctor` on a configuration file.
func doctorOn(t *testing.T, path string, code int, want ...string) {
	t.Helper()
	got := sheaf(t, nil, "doctor", "-c", path)
	text := strings.Join(strings.Fields(got.Stdout), " ")
	if got.Code != code || got.Stderr != "" {
		t.Errorf("exit code %d, want %d; stderr %q\n%s", got.Code, code, got.Stderr, got.Stdout)
	}
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q is not in\n%s", w, got.Stdout)
		}
	}
}

// TestDoctorPeers examines a pair before, while and after it runs.
func TestDoctorPeers(t *testing.T) {
	server := echo(t)
	p := clitest.NewPair(t, server)
	broken := filepath.Join(filepath.Dir(p.Clients), "none.toml")
	doctorOn(t, broken, cli.ExitFailing, "FAIL configuration", "no such file", "-c FILE")
	doctorOn(t, p.Clients, cli.ExitFailing, "ok configuration", "warn gateway no gateway is running", "ok key", "FAIL peer broker cannot be reached", "fix: start the peer's gateway", "1 failure and ")
	doctorOn(t, clitest.Edited(t, p.Broker, server, "127.0.0.1:1"), cli.ExitOK, "skip peer clients initiates the connection", "ok listen "+p.Listen+" is free", "warn terminate cannot connect to server 127.0.0.1:1")

	stop, _, stderr := started(t, p.Broker)
	doctorOn(t, p.Broker, cli.ExitOK, "a gateway is running", "warn peer clients has not connected")
	doctorOn(t, p.Clients, cli.ExitOK, "ok peer broker answers over quic from "+p.Listen)
	eventually(t, "the end of the test connection", func() bool { return stderr.Count("peer disconnected") > 0 })
	if stderr.Count("shutting down")+stderr.Count("epoch ended") > 0 {
		t.Errorf("a test connection is logged as:\n%s", stderr)
	}
	doctorOn(t, clitest.Edited(t, p.Clients, "key =", "carrier = [\"tls\"]\nkey ="), cli.ExitOK, "ok peer broker answers over tls")
	_, third := clitest.NewKey(t, filepath.Join(filepath.Dir(p.Clients), "third.key")), "third.key"
	doctorOn(t, clitest.Edited(t, p.Clients, "clients.key", third), cli.ExitFailing, "FAIL peer broker cannot be reached", "fix: in the peer's configuration")
	doctorOn(t, clitest.Edited(t, p.Clients, p.Prints[1], clitest.NewKey(t, filepath.Join(filepath.Dir(p.Clients), "fourth.key"))), cli.ExitFailing, "FAIL peer broker", "fix: set the fingerprint of this [[peer]]")
	doctorOn(t, clitest.Edited(t, p.Clients, p.Listen, "no-such-host..invalid:4747"), cli.ExitFailing, "FAIL peer broker: lookup", "resolv.conf")
	doctorOn(t, clitest.Edited(t, p.Clients, p.Control, "off"), cli.ExitOK, "warn peer not tested: a gateway may be running")
	if strings.Contains(stderr.String(), "panic") {
		t.Errorf("want no panic in the errors:\n%s", stderr.String())
	}

	started(t, p.Clients)
	eventually(t, "the peer", func() bool {
		s, err := engine.NewClient(p.Control).Status(t.Context())
		return err == nil && s.Peers[0].Up
	})
	doctorOn(t, p.Clients, cli.ExitOK, "ok control a gateway is running", "ok peer broker is up over quic")
	doctorOn(t, clitest.Edited(t, p.Clients, `name = "broker"`, `name = "else"`), cli.ExitOK, "warn peer else is not among the peers")
	stop()
	eventually(t, "the loss of the peer", func() bool {
		s, err := engine.NewClient(p.Control).Status(t.Context())
		return err == nil && !s.Peers[0].Up
	})
	doctorOn(t, p.Clients, cli.ExitFailing, "FAIL peer broker is down")
	if code := run([]string{"doctor", "-c", p.Clients}, nil, &clitest.Failing{}, &bytes.Buffer{}); code != cli.ExitUnusable {
		t.Errorf("exit code %d where nothing can be written", code)
	}
}

// anotherVersion is a gateway in place of the one beside the broker, whose Hello
// is not of this version.
func anotherVersion(t *testing.T, p *clitest.Pair, hello wire.Hello) {
	t.Helper()
	key, err := tunnel.LoadKey(filepath.Join(filepath.Dir(p.Broker), "broker.key"))
	if err != nil {
		t.Fatal(err)
	}
	caller, err := tunnel.ParseFingerprint(p.Prints[0])
	if err != nil {
		t.Fatal(err)
	}
	tun, err := tunnel.New(tunnel.Config{Key: key, Listen: p.Listen, Peers: []tunnel.PeerConfig{{Name: "clients", Fingerprints: []tunnel.Fingerprint{caller}}}})
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for class := range tunnel.NumClasses {
		all.Go(func() {
			for {
				l, err := tun.Peer("clients").Lane(t.Context(), class)
				if err != nil {
					return
				}
				_, _ = l.Write(wire.AppendHello(nil, hello))
				_ = l.Decline(nil)
			}
		})
	}
	t.Cleanup(func() {
		tun.Close()
		all.Wait()
	})
}

// TestDoctorVersions examines a gateway whose peer is of another version, before
// and while it runs.
func TestDoctorVersions(t *testing.T) {
	for name, test := range map[string]struct {
		version uint8
		fix     string
	}{"newer": {wire.Version + 1, "fix: upgrade sheaf on this host"}, "older": {wire.MinVersion - 1, "fix: upgrade sheaf on the peer"}} {
		t.Run(name, func(t *testing.T) {
			p := clitest.NewPair(t, "127.0.0.1:1")
			anotherVersion(t, p, wire.Hello{Min: test.version, Max: test.version, Limits: wire.DefaultLimits})
			versions := fmt.Sprintf("versions %d to %d here, %d to %[3]d there", wire.MinVersion, wire.Version, test.version)
			doctorOn(t, p.Clients, cli.ExitFailing, "FAIL peer broker answers over quic from "+p.Listen+", but: ", versions, test.fix)
			_, _, stderr := started(t, p.Clients)
			eventually(t, "a reason", func() bool {
				s, err := engine.NewClient(p.Control).Status(t.Context())
				return err == nil && s.Peers[0].Connected && !s.Peers[0].Up && strings.Contains(s.Peers[0].Error, versions)
			})
			doctorOn(t, p.Clients, cli.ExitFailing, "FAIL peer broker is connected, but: no common version: ", versions, test.fix)
			if got := sheaf(t, nil, "status", "--control", p.Control); !strings.Contains(got.Stdout, versions) {
				t.Errorf("want %q in the status:\n%s", versions, got.Stdout)
			}
			if n := strings.Count(stderr.String(), "level=WARN"); n != 1 {
				t.Errorf("%d warnings\n%s", n, stderr)
			}
		})
	}
}

func TestDeprecatedSyntaxIsReported(t *testing.T) {
	path := clitest.Edited(t, clitest.NewPair(t, "127.0.0.1:1").Broker, "[[peer]]", "[peer]")
	doctorOn(t, path, cli.ExitOK, "warn configuration", "[[peer]]")
	clitest.WantWords(t, sheaf(t, nil, "up", "--check", "-c", path).Stderr, "warning:", "[[peer]]")
}

func TestDoctorTimeout(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	silent, err := net.ListenPacket("udp", p.Listen)
	clitest.Must(t, err)
	defer silent.Close()
	path := clitest.Edited(t, p.Clients, "control =", "carrier = ['quic']\ncontrol =")
	refusedWith(t, "no answer before --timeout expired", "doctor", "-c", path, "--timeout", "200ms")
	refusedWith(t, "expected more than 0", "doctor", "-c", path, "--timeout", "0")
}
