//go:build bubble && linux

package engine

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/status"
	"sheaf/internal/base/recent"
	"sheaf/internal/testbed/certtest"
	"sheaf/tunnel"
)

// cbcOnly limits a TLS configuration to a cipher suite that gateways cannot decrypt.
func cbcOnly(cfg *tls.Config) *tls.Config {
	cfg.MaxVersion = tls.VersionTLS12
	cfg.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	return cfg
}

// Package view tests that each of these counters decides on its warning or hint.
func TestWarningsGoAndReturnWithTheirCauses(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		ca := certtest.NewCA(t, "ca")
		certificates := []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"broker"}})}
		server := serveLoopback(t, func(c net.Conn) {
			secure := tls.Server(c, cbcOnly(&tls.Config{Certificates: certificates}))
			_, _ = io.Copy(secure, secure)
		})
		keys, err := os.OpenFile(filepath.Join(t.TempDir(), "keys"), os.O_CREATE|os.O_WRONLY, 0o600)
		must(t, err)
		defer keys.Close()

		const decrypt = "[[tls]]\nserver = ['10.2.0.10:1883']\n"
		tables := decrypt + fmt.Sprintf("keylog = %q\n[vm]\naddress = ['10.1.0.1/24']\n", keys.Name())
		tables += "[rate]\npackets = 1000\nburst = '1s'\n"
		clients, _, address := startSplitPair(t, server, "quic", tables, decrypt)
		g := clients.g
		peer := g.path.peers.All()[0]

		cause := func() {
			secure := tls.Client(dial(t, address), cbcOnly(&tls.Config{RootCAs: ca.Pool(), ServerName: "broker"}))
			echo(t, secure)
			secure.Close()
			_, err := io.WriteString(dial(t, address), "\x00 is no protocol")
			must(t, err)
			_, err = keys.WriteString("CLIENT_RANDOM nonsense\n")
			must(t, err)
			g.path.outbound.route(fromHost, []byte{0})
			g.path.local.guests.Spoofed(netip.MustParseAddr("10.1.0.7"))
			peer.Meter.Charge(g.clock.Now(), 2000, 0)
			peer.Budget.Hold(tunnel.ClassBulk, aggregate.Memory{Received: 1 << 30})
		}
		wantGrowth := func(want bool) {
			t.Helper()
			s := g.Status()
			for _, counter := range []string{
				recent.Malformed, recent.Spoofed, recent.BadLines, recent.Throttled, recent.EndedEpochs,
				recent.UnsupportedSuites, recent.EncryptedRecords, recent.CiphertextBytes, recent.OpaqueBytes,
			} {
				hasGrown := recent.Counts(s.Recent).Has(counter, 1) && recent.Counts(s.Peers[0].Recent).Has(counter, 1)
				if hasGrown != want {
					t.Errorf("%s after %v: %v and %v", counter, s.Uptime, s.Recent, s.Peers[0].Recent)
				}
			}
		}

		wantGrowth(false)
		for range 2 {
			cause()
			time.Sleep(status.Recent - 30*time.Second) // Nobody asks for the status, so the gateway must date the growth.
			wantGrowth(true)
			time.Sleep(time.Minute)
			wantGrowth(false)
		}
		if n := g.Status().Losses.Malformed; n != 2 {
			t.Errorf("the total is %d malformed packets, want 2", n)
		}
	})
}

func TestAdviceEndsWithAChangeOfSettings(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, serveLoopback(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }), "quic")
		hubText := texts[1] + "[sites.split]\n"
		hub := start(t, hubText)
		state := filepath.Join(t.TempDir(), "state")
		clients := start(t, fmt.Sprintf("settings_from = 'broker'\nstate_file = %q\n%s", state, texts[0]))
		awaitSite(t, clients, hub, func(p *status.Peer) bool { return p.Split != nil && p.Split.Active })

		device := dial(t, address)
		judgesSavings := func(v status.Verdict) bool {
			return v.Question == status.QuestionSavings && v.Answer != status.AnswerUnknown
		}
		for i, step := range []struct {
			keys        string
			seconds     int
			hasEvidence bool
		}{{"", 310, true}, {"", 10, true}, {"window = '10s'", 10, false}, {"", 310, true}} {
			hub.mustReload(t, hubText+step.keys)
			for range step.seconds {
				_, err := device.Write(codectest.Publish("meter", "1", 0))
				must(t, err)
				time.Sleep(time.Second)
			}

			for _, s := range []*site{hub, clients} {
				p := s.g.Status().Peers[0]
				hasVerdict := slices.ContainsFunc(p.Verdicts, judgesSavings)
				if (len(p.Advice) > 0) != step.hasEvidence || hasVerdict != step.hasEvidence {
					t.Errorf("step %d, peer %s: %+v and %+v", i, p.Name, p.Advice, p.Verdicts)
				}
			}
		}
	})
}
