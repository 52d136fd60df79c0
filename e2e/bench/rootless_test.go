//go:build linux

package bench

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
)

// uploadLength is how long the client of benchRootless sends.
const uploadLength = 5 * time.Second

// uploadEntry is where the clients' gateway takes the upload.
var uploadEntry = netip.MustParseAddrPort("127.0.0.1:5001")

// An uploadTunnel relays connections from uploadEntry to a server, and returns its processes.
type uploadTunnel func(l *lab.Lab, server netip.AddrPort) []*lab.Process

// benchRootless measures one transfer through gateways without TUN interfaces, beside a TLS tunnel of two haproxies.
func benchRootless(t *testing.T) {
	measure := func(name string, tunnel uploadTunnel) (m *cost) {
		t.Run(name, func(t *testing.T) { m = measureUpload(t, tunnel) })
		return m
	}

	haproxy := measure("haproxy", startHAProxies)
	for _, mode := range []struct {
		name    string
		isSplit bool
	}{{"packet mode", false}, {"split mode", true}} {
		m := measure(mode.name, rootlessGateways(mode.isSplit))
		if m == nil || haproxy == nil {
			continue
		}

		lab.Observe(t, lab.Sample{
			What: mode.name + " beside haproxy, CPU seconds per GB", Value: m.cpuPerGigabyte(), Baseline: haproxy.cpuPerGigabyte(),
		})
		lab.Observe(t, lab.Sample{What: mode.name + " beside haproxy, Mbit/s", Value: m.megabits(), Baseline: haproxy.megabits()})
	}
}

// rootlessGateways returns a tunnel from a [[forward]] to [terminate].
func rootlessGateways(isSplit bool) uploadTunnel {
	return func(l *lab.Lab, server netip.AddrPort) []*lab.Process {
		o := lab.TunnelOptions{Top: unlimitedRate, Ports: map[*lab.Site]string{
			l.Clients(): fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:%s\"\nto = %q\n", l.Clients().Tunnel4, uploadEntry, server),
			l.Broker():  fmt.Sprintf("[terminate]\nprefixes = [%q]\n", l.Broker().Net4),
		}}
		if isSplit {
			o.Top += fmt.Sprintf("\nsplit.server = [%q]", server)
		}

		gateways := l.Tunnel(o)
		if isSplit {
			gateways[0].AwaitSplit("split mode", func(s status.Split) bool { return s.Active })
		}
		return []*lab.Process{gateways[0].Process, gateways[1].Process}
	}
}

// startHAProxies is an uploadTunnel with haproxy's default TLS settings.
func startHAProxies(l *lab.Lab, server netip.AddrPort) []*lab.Process {
	l.RequireProgram("haproxy", "haproxy")
	certificate := filepath.Join(l.Dir, "haproxy.pem") // haproxy looks for the key beside it.
	l.Run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gateway",
		"-out", certificate, "-keyout", certificate+".key")

	start := func(s *lab.Site, bind, to string) *lab.Process {
		config := l.WriteLines(s.Router.Name+".cfg",
			"global", "maxconn 100",
			"defaults", "mode tcp", "timeout connect 5s", "timeout client 1m", "timeout server 1m",
			"listen upload", "bind "+bind, "server next "+to)
		return lab.Launch(l.T, "haproxy on "+s.Router.Name, s.Router.Command("haproxy", "-db", "-f", config))
	}

	link := netip.AddrPortFrom(l.Broker().WAN4, uploadEntry.Port()).String()
	hub := start(l.Broker(), link+" ssl crt "+certificate, server.String())
	l.Broker().Router.AwaitListening(link)
	return []*lab.Process{hub, start(l.Clients(), uploadEntry.String(), link+" ssl verify none")}
}

// measureUpload sends random bytes through a tunnel in a new lab.
func measureUpload(t *testing.T, tunnel uploadTunnel) *cost {
	l := lab.New(t, 2)
	l.SilenceWAN()
	l.EnableOffloads()
	server := netip.AddrPortFrom(l.Broker().Host4, uploadEntry.Port())
	go countUploads(l.Broker().LAN.Listen(server))

	processes := tunnel(l, server)
	l.Clients().Router.AwaitListening(uploadEntry.String())
	conn, err := l.Clients().Router.Dial(uploadEntry.Addr())(t.Context(), "tcp", uploadEntry.String())
	l.OrFatal(err)
	defer conn.Close()

	began, before := time.Now(), cpuTime(processes)
	l.OrFatal(conn.SetWriteDeadline(began.Add(uploadLength)), conn.SetReadDeadline(began.Add(uploadLength+time.Minute)))
	sent, err := io.Copy(conn, rand.NewChaCha8([32]byte{}))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the upload broke off after %d bytes: %v", sent, err)
	}

	l.OrFatal(conn.(*net.TCPConn).CloseWrite())
	answer, err := io.ReadAll(conn)
	if string(answer) != strconv.FormatInt(sent, 10) {
		t.Fatalf("the server has counted %q bytes, want %d: %v", answer, sent, err)
	}
	return &cost{
		Delivered: int(sent / 1000), Seconds: time.Since(began).Seconds(), CPUTime: (cpuTime(processes) - before).Seconds(),
	}
}

// countUploads answers each connection with the number of its bytes, until the listener is closed.
func countUploads(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			n, _ := io.Copy(io.Discard, conn) // The client notices a short count.
			fmt.Fprint(conn, n)
		}()
	}
}
