//go:build linux

package simulate

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"testing"
	"time"
)

// servePortal answers TCP at the hub's address with a TLS server that offers the given
// application protocols, until the result is closed.
func (w *world) servePortal(protocols []string) io.Closer {
	public, private, err := ed25519.GenerateKey(nil)
	must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(err)
	conf := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, NextProtos: protocols}
	l := w.sites[1].uplink.kernel.listen(gatewayPort, func(io.Closer) {})
	go func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(minute))
				tls.Server(c, conf).Handshake()
			}()
		}
	}()
	return l
}

// TestTargetPortal starts a metered site on a network that blocks UDP, and at first answers TCP
// in the hub's place. It measures how soon traffic flows once the network is open.
func TestTargetPortal(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for name, protocols := range map[string][]string{"no-alpn": nil, "alert": {"h2"}, "other-key": {"sheaf/1"}} {
		for _, length := range []time.Duration{20 * sec, 2 * minute, 3 * time.Hour} {
			t.Run(fmt.Sprint(name, "/", length), func(t *testing.T) {
				p := scripted(0, newLink(100*ms, 1e6))
				p.profile, p.useDNS = "metered", true
				p.script = func(w *world) {
					target := length/3 + 5*sec
					w.sites[0].stop(true)
					w.sites[1].stop(true)
					w.strike("udp-blocked", 0, length+2*target)
					portal := w.servePortal(protocols)
					w.sites[0].start()
					atMost(t, "kB", w.bytesDuring(length)/1e3, 250)
					portal.Close()
					if name == "alert" { // A gateway of another version would send the same alert.
						w.locked(func() { delete(w.findings, blame) })
					}
					time.Sleep(ms) // The port becomes free.
					w.sites[1].start()
					atMost(t, "seconds", w.crossing(0).Seconds(), target.Seconds())
					time.Sleep(2 * target)
				}
				s.check(t, p)
			})
		}
	}
}

// TestTargetOutageWithoutUDP measures the recovery of a site that can only use TCP, from an
// outage that began before the site started or after it had connected.
func TestTargetOutageWithoutUDP(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, begin := range []time.Duration{0, minute} {
		for length := 16 * sec; length <= 24*sec; length += 2 * sec {
			t.Run(fmt.Sprint("from-", begin, "/", length), func(t *testing.T) {
				p := scripted(0, newLink(100*ms, 1e6))
				p.profile = "metered"
				p.script = func(w *world) {
					w.sites[0].stop(true)
					w.strike("udp-blocked", 0, begin+length+2*minute)
					w.schedule(fault{kindNamed("blackout"), begin, length, 0, 1})
					time.Sleep(ms)
					w.sites[0].start()
					defer w.sites[0].sendProbes(sec)()
					w.sleepUntil(begin + length + 2*ms)
					atMost(t, "seconds to recover", w.crossing(0).Seconds(), 7)
				}
				s.check(t, p)
			})
		}
	}
}
