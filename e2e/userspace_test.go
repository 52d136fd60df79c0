//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/status"
)

// userspaceOptions returns options that give the broker's gateway [terminate] instead of a TUN interface.
func userspaceOptions(l *lab.Lab) lab.TunnelOptions {
	return lab.TunnelOptions{Offload: true, Ports: map[*lab.Site]string{l.Broker(): fmt.Sprintf("[terminate]\nprefixes = [%q]\n", l.Broker().Net4)}}
}

// [terminate] carries 4,000 connections, whose clients then stop reading while the server keeps sending.
// Memory stays bounded, and another client's download still completes.
func TestStalledConnections(t *testing.T) {
	const connections, download, limit = 4000, 16 << 20, 400 << 20
	l := lab.New(t, 2)
	o := userspaceOptions(l)
	o.Top = fmt.Sprint("memory.connections = ", limit)
	gateways := l.Tunnel(o)
	g, at := gateways[1], l.BrokerAddress().String()
	listener := l.Broker().LAN.Listen(l.BrokerAddress())
	defer listener.Close()
	plenty := make([]byte, download)
	go func() { // The server echoes the first byte, and answers the second with the download.
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go func() {
				defer c.Close()
				io.CopyN(c, c, 1)
				io.CopyN(io.Discard, c, 1)
				c.Write(plenty)
			}()
		}
	}()
	ask := func(c net.Conn, n int64) error {
		c.SetDeadline(time.Now().Add(2 * time.Minute))
		c.Write([]byte{0})
		_, err := io.CopyN(io.Discard, c, n)
		return err
	}
	open := func(conns []net.Conn) []net.Conn {
		l.OrFatal(lab.InParallel(len(conns), func(i int) (err error) {
			if conns[i], err = l.Clients().LAN.Dial(l.Clients().Host(i))(t.Context(), "tcp", at); err != nil {
				return err
			}
			t.Cleanup(func() { conns[i].Close() })
			return ask(conns[i], 1)
		}))
		return conns
	}
	bulk := open(make([]net.Conn, 2))
	timed := func(c net.Conn) time.Duration {
		begin := time.Now()
		l.OrFatal(ask(c, download))
		return time.Since(begin).Round(time.Millisecond)
	}
	alone, empty := timed(bulk[0]), g.Memory()

	// Keep the kernel's 16,000 socket buffers small. The test measures only the gateway's memory.
	for _, n := range []*lab.Node{l.Clients().LAN, l.Broker().LAN, l.Broker().Router} {
		n.Sysctl("net.ipv4.tcp_rmem=4096 8192 8192")
	}
	l.Broker().LAN.Sysctl("net.ipv4.tcp_wmem=4096 8192 8192")
	conns := open(make([]net.Conn, connections))
	ordinary := g.Memory()
	l.OrFatal(lab.InParallel(connections, func(i int) error { return ask(conns[i], 1) }))
	for last := 0; g.Memory() > last+last/100; time.Sleep(time.Second) {
		last = g.Memory()
	}
	stalled := g.Memory()
	l.Broker().LAN.Sysctl("net.ipv4.tcp_wmem=4096 16384 4194304")
	for _, n := range []*lab.Node{l.Clients().LAN, l.Broker().Router} {
		n.Sysctl("net.ipv4.tcp_rmem=4096 131072 6291456")
	}
	s := g.MustStatus().Stack
	t.Logf("resident: %d MB, %d with ordinary connections, %d with stalled ones; %+v", empty/1e6, ordinary/1e6, stalled/1e6, s.Memory)
	t.Logf("a download takes %v alone, %v beside them", alone, timed(bulk[1]))
	if s.Terminal.Active < connections || s.Memory.Limit != limit || s.Memory.Held > limit || stalled-empty > limit {
		t.Errorf("the stack's status is %+v, want at least %v active connections, and no more memory than the limit of %v", s, connections, limit)
	}
}

// wantCapabilities checks that every thread of the gateway has exactly the capabilities in mask.
func wantCapabilities(g *lab.Gateway, mask int) {
	g.T.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", g.Cmd.Process.Pid))
	if len(threads) < 2 {
		g.T.Fatalf("%s has %d threads", g.Name, len(threads))
	}
	want := fmt.Sprintf("CapInh:\t%016x\nCapPrm:\t%016x\nCapEff:\t%016[2]x\nCapBnd:\t%016[2]x\nCapAmb:\t%016[1]x\nNoNewPrivs:\t1\n", 0, mask)
	for _, path := range threads {
		if b, err := os.ReadFile(path); err != nil || !strings.Contains(string(b), want) {
			g.T.Fatalf("%s: %v\n%s\nwant\n%s", g.Name, err, b, want)
		}
	}
}

// A gateway that starts as root drops all capabilities, except CAP_NET_ADMIN for a TUN interface. It keeps
// working, and reports at startup which files it can no longer open.
func TestLeastPrivilege(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	forward := fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:127.0.0.1:883\"\nto = %q\n", l.Clients().Tunnel4, l.BrokerAddress())
	gateways := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{l.Clients(): forward}})
	userspace, device := gateways[0], gateways[1]
	l.OrFatal(os.Chown(userspace.Config, lab.Nobody, lab.Nobody))
	userspace.Start()
	device.Start()
	l.WaitUp(gateways...)
	l.Broker().StartMosquitto() // The forward binds its privileged port only once the broker is up.
	lab.Eventually(t, lab.HangGuard, func() string {
		out, err := l.Clients().Router.Try("mosquitto_pub", "-h", "127.0.0.1", "-p", "883", "-q", "1", "-t", "a", "-m", "b")
		return lab.MissingUnless(err == nil, "through the forward: "+out)
	})
	l.OrFatal(engine.NewClient(device.Control).AddRoute(t.Context(), status.Route{Prefix: netip.MustParsePrefix("10.7.0.0/24"), Peer: "gw1"}))
	wantCapabilities(userspace, 0)
	wantCapabilities(device, 1<<12) // CAP_NET_ADMIN
	if !strings.Contains(userspace.Log.String(), "a reload will fail") || strings.Contains(device.Log.String(), "will fail") {
		t.Error("only the configuration of another user is to be told of")
	}

	userspace.Stop(syscall.SIGTERM)
	folder := filepath.Join(l.Dir, "foreign")
	text, err := os.ReadFile(userspace.Config)
	text = []byte(strings.Replace(string(text), "tcp:127.0.0.1:883", "unix:"+folder+"/mqtt", 1))
	l.OrFatal(err, os.WriteFile(userspace.Config, text, 0), os.Mkdir(folder, 0o755), os.Chown(folder, lab.Nobody, lab.Nobody))
	userspace.Start()
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(!userspace.Running() && strings.Contains(userspace.Log.String(), "no permission for "+folder), "it starts with a forward that can never listen")
	})
}
