//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
)

// This file has the parts of make bench-fleet in which the devices use TLS, and the hub has adopted their broker.

// A tlsEnd says which gateway ends the devices' TLS.
type tlsEnd int

const (
	withoutTLS tlsEnd = iota
	tlsAtSites
	tlsAtHub
)

const (
	tlsDevicesPerSite = 16
	// echoSize is the size of a payload that fills one of the largest TLS records.
	echoSize = 16 << 10
	// packagedMemory is the MemoryMax of the packaged service. It covers the process and its sockets.
	packagedMemory = 1 << 30
)

// tlsSites returns the load of metered sites whose devices use TLS.
func tlsSites(end tlsEnd) fleetLoad {
	load := sparseSites
	load.Devices, load.TLS = tlsDevicesPerSite, end
	return load
}

// adoptBroker starts a broker with TLS, and makes the running hub adopt it with its certificate.
func (h *fleetHub) adoptBroker() {
	broker := netip.AddrPortFrom(h.Site.Host4, 8883)
	if h.load.IsCrowd {
		broker = netip.AddrPortFrom(h.Site.WAN4, broker.Port())
	}
	leaf := certtest.Leaf{Hosts: []string{broker.Addr().String()}}
	if h.load.TLS == tlsAtHub { // The hub does not sign for sites if the certificate has a further name.
		leaf.Hosts = append(leaf.Hosts, "other.example.net")
	}
	ca := certtest.NewCA(h.T, "fleet")
	issued := ca.Issue(h.T, leaf)
	certificate, key := certtest.Write(h.T, h.lab.Dir, "broker", issued)
	if h.load.IsCrowd {
		h.startCrowdBrokers(broker, certificate, key)
	} else {
		h.Site.StartMosquitto(fmt.Sprintf("listener %d %v", broker.Port(), broker.Addr()), "certfile "+certificate, "keyfile "+key)
	}
	h.Site.Router.Run(lab.Sheaf(h.T), "set", "adopt+="+broker.String(), "--certificate", certificate, "--key", key, "-c", h.Config)
	h.args.Broker, h.args.Certificate = broker, issued.Certificate[0]
}

// deviceTLS returns the settings of a device that trusts only the given certificate.
func deviceTLS(broker netip.Addr, der []byte) (*tls.Config, error) {
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return &tls.Config{RootCAs: roots, ServerName: broker.String(), CurvePreferences: []tls.CurveID{tls.X25519}, DynamicRecordSizingDisabled: true}, nil
}

// CanSteer and Steer let a site adopt servers. It needs no rules, because all packets of its devices reach it.
func (*fleetSite) CanSteer(netip.Addr) error                        { return nil }
func (*fleetSite) Steer(netip.AddrPort, []netip.Prefix, bool) error { return nil }

// DialDirect fails, so that every connected device counts against the hub's memory.
func (*fleetSite) DialDirect(context.Context, netip.AddrPort) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ENETUNREACH)}
}

// awaitAdoption returns when the site sends the connections to the broker through the tunnel.
func (s *fleetSite) awaitAdoption() {
	for !slices.ContainsFunc(s.gateway.Status().Steering, func(server status.Steering) bool { return server.Tunnel }) {
		time.Sleep(time.Second)
	}
}

// echoRequest returns the packets with which a device sends itself a large message through the broker.
func (d *fleetDevice) echoRequest() []byte {
	topic := "echo/" + d.address.String()
	return append(subscribePacket(topic), unconfirmedPacket(topic, make([]byte, echoSize))...)
}

// measureTLSMemory measures the hub while the devices publish small readings.
func (b *fleetBench) measureTLSMemory() {
	b.warmUp(b.load.Interval / 2)
	r := b.order(fleetOrder{Talking: true})
	b.wantNoneLost(r)
	b.check(r.Broken == 0, "connections broken without a fault", "0", "%d", r.Broken)
	b.recordMemory("talking")
}

// measureLargestRecords lets all devices send and receive the largest TLS records at once.
func (b *fleetBench) measureLargestRecords() {
	before := b.order(fleetOrder{Talking: true})
	var r fleetReport
	lab.Eventually(b.T, lab.HangGuard, func() string {
		time.Sleep(time.Second)
		r = b.order(fleetOrder{Talking: true, Echo: true})
		missing := b.size*b.load.Devices - r.Echoed
		return lab.MissingUnless(missing == 0, fmt.Sprintf("%d devices have no echo", missing))
	})
	b.check(r.Broken == before.Broken, "largest records, connections broken", "0", "%d", r.Broken-before.Broken)
	b.recordMemory("largest records")
}

// measureReturn kills the hub, so that all devices repeat their handshakes together.
func (b *fleetBench) measureReturn() {
	b.measureRestart("crash", syscall.SIGKILL, true)
	b.recordMemory("crash")
}

// recordMemory records what the hub counts against its limit, and what it has really needed at most.
func (b *fleetBench) recordMemory(situation string) {
	s := b.MustStatus()
	b.T.Logf("%s: %+v; resident %d, heap %.0f", situation, s.Memory, b.Memory(), b.heap())
	peak := b.peakMemory()
	const format = "%.0f / %.0f MB"
	b.check(peak <= packagedMemory, situation+", memory counted / highest resident", "1 GiB", format, float64(s.Memory.Used)/1e6, float64(peak)/1e6)
}

// peakMemory returns the most resident bytes that the hub's process has had.
func (h *fleetHub) peakMemory() int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.Cmd.Process.Pid))
	h.lab.OrFatal(err)
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kB int
	_, err = fmt.Sscan(rest, &kB)
	h.lab.OrFatal(err)
	return kB << 10
}
