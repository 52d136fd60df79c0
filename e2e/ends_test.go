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

	"sheaf/engine"
)

// terminating returns options that give the broker's gateway [terminate] instead of a TUN interface.
func (l *lab) terminating() tunnelOptions {
	return tunnelOptions{offload: true, ports: map[*site]string{l.broker(): fmt.Sprintf("[terminate]\nprefixes = [%q]\n", l.broker().net4)}}
}

// orFatal ends the test at the first error.
func (l *lab) orFatal(errs ...error) {
	l.t.Helper()
	for _, err := range errs {
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

// [terminate] carries 4,000 connections, whose clients then stop reading while the server keeps sending.
// Memory stays bounded, and another client's download still completes.
func TestStalledConnections(t *testing.T) {
	const connections, download, limit = 4000, 16 << 20, 400 << 20
	l := newLab(t, 2)
	o := l.terminating()
	o.top = fmt.Sprint("memory.connections = ", limit)
	gateways := l.tunnel(o)
	g, at := gateways[1], l.brokerAddress().String()
	var listener net.Listener
	l.orFatal(l.broker().lan.inside(func() (err error) { listener, err = net.Listen("tcp", at); return err }))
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
		l.orFatal(inParallel(len(conns), func(i int) (err error) {
			if conns[i], err = l.clients().lan.dial(l.clients().host(i))(t.Context(), "tcp", at); err != nil {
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
		l.orFatal(ask(c, download))
		return time.Since(begin).Round(time.Millisecond)
	}
	alone, empty := timed(bulk[0]), g.memory()

	// Keep the kernel's 16,000 socket buffers small. The test measures only the gateway's memory.
	for _, n := range []*node{l.clients().lan, l.broker().lan, l.broker().gw} {
		n.sysctl("net.ipv4.tcp_rmem=4096 8192 8192")
	}
	l.broker().lan.sysctl("net.ipv4.tcp_wmem=4096 8192 8192")
	conns := open(make([]net.Conn, connections))
	ordinary := g.memory()
	l.orFatal(inParallel(connections, func(i int) error { return ask(conns[i], 1) }))
	for last := 0; g.memory() > last+last/100; time.Sleep(time.Second) {
		last = g.memory()
	}
	stalled := g.memory()
	l.broker().lan.sysctl("net.ipv4.tcp_wmem=4096 16384 4194304")
	for _, n := range []*node{l.clients().lan, l.broker().gw} {
		n.sysctl("net.ipv4.tcp_rmem=4096 131072 6291456")
	}
	s := g.mustStatus().Stack
	t.Logf("resident: %d MB, %d with ordinary connections, %d with stalled ones; %+v", empty/1e6, ordinary/1e6, stalled/1e6, s.Memory)
	t.Logf("a download takes %v alone, %v beside them", alone, timed(bulk[1]))
	if s.Terminal.Active < connections || s.Memory.Limit != limit || s.Memory.Held > limit || stalled-empty > limit {
		t.Errorf("%+v", s)
	}
}

// wantCapabilities checks that every thread of the gateway has exactly the capabilities in mask.
func (g *gateway) wantCapabilities(mask int) {
	g.t.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", g.cmd.Process.Pid))
	if len(threads) < 2 {
		g.t.Fatalf("%s has %d threads", g.name, len(threads))
	}
	want := fmt.Sprintf("CapInh:\t%016x\nCapPrm:\t%016x\nCapEff:\t%016[2]x\nCapBnd:\t%016[2]x\nCapAmb:\t%016[1]x\nNoNewPrivs:\t1\n", 0, mask)
	for _, path := range threads {
		if b, err := os.ReadFile(path); err != nil || !strings.Contains(string(b), want) {
			g.t.Fatalf("%s: %v\n%s\nwant\n%s", g.name, err, b, want)
		}
	}
}

// A gateway that starts as root drops all capabilities, except CAP_NET_ADMIN for a TUN interface. It keeps
// working, and reports at startup which files it can no longer open.
func TestLeastPrivilege(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	forward := fmt.Sprintf("address = %q\n[[forward]]\nfrom = \"tcp:127.0.0.1:883\"\nto = %q\n", l.clients().own4, l.brokerAddress())
	gateways := l.configure(tunnelOptions{ports: map[*site]string{l.clients(): forward}})
	userspace, device := gateways[0], gateways[1]
	l.orFatal(os.Chown(userspace.config, nobody, nobody))
	userspace.start()
	device.start()
	l.waitUp(gateways...)
	l.broker().mosquitto() // The forward binds its privileged port only once the broker is up.
	eventually(t, hangGuard, func() string {
		out, err := l.clients().gw.try("mosquitto_pub", "-h", "127.0.0.1", "-p", "883", "-q", "1", "-t", "a", "-m", "b")
		return missingUnless(err == nil, "through the forward: "+out)
	})
	l.orFatal(engine.NewClient(device.control).AddRoute(t.Context(), engine.Route{Prefix: netip.MustParsePrefix("10.7.0.0/24"), Peer: "gw1"}))
	userspace.wantCapabilities(0)
	device.wantCapabilities(1 << 12) // CAP_NET_ADMIN
	if !strings.Contains(userspace.log.String(), "a reload will fail") || strings.Contains(device.log.String(), "will fail") {
		t.Error("only the configuration of another user is to be told of")
	}

	userspace.end(syscall.SIGTERM)
	folder := filepath.Join(l.dir, "foreign")
	text, err := os.ReadFile(userspace.config)
	text = []byte(strings.Replace(string(text), "tcp:127.0.0.1:883", "unix:"+folder+"/mqtt", 1))
	l.orFatal(err, os.WriteFile(userspace.config, text, 0), os.Mkdir(folder, 0o755), os.Chown(folder, nobody, nobody))
	userspace.start()
	eventually(t, hangGuard, func() string {
		return missingUnless(!userspace.running() && strings.Contains(userspace.log.String(), "no permission for "+folder), "it starts with a forward that can never listen")
	})
}
