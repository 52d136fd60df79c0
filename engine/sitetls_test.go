package engine

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
)

// startSiteTLS starts a site that terminates TLS for 10.2.0.10:8883, with the hub's port 1883 as the
// backend. In the hub's tables, DIR is a directory with ca.crt, hub.crt and hub.key.
func startSiteTLS(t testing.TB, server net.Addr, hubTables string) (s *frontSites, device *tls.Config) {
	t.Helper()
	texts, address := userspaceTexts(t, server, "quic")
	s = &frontSites{ca: certtest.NewCA(t, "an authority"), address: address, dir: t.TempDir()}
	for _, name := range []string{"site", "hub"} {
		certtest.Write(t, s.dir, name, s.ca.Issue(t, certtest.Leaf{Name: name, Hosts: []string{"broker.test"}}))
	}
	certtest.WriteFile(t, filepath.Join(s.dir, "ca.crt"), certtest.PEM("CERTIFICATE", s.ca.Certificate.Raw))
	texts[0] = strings.Replace(texts[0], "10.2.0.10:1883", "10.2.0.10:8883", 1) + `[split]
[[tls]]
server = ["10.2.0.10:8883"]
to = "10.2.0.10:1883"
certificate = "DIR/site.crt"
private_key = "DIR/site.key"
client_ca = "DIR/ca.crt"
`
	if strings.Contains(hubTables, "[[upstream]]") {
		texts[1], _, _ = strings.Cut(texts[1], "map =")
	}
	texts[0] = "settings_from = 'broker'\nstate_file = 'DIR/state'\n" + texts[0]
	s.broker = start(t, strings.ReplaceAll(texts[1]+hubTables, "DIR", s.dir))
	s.clients = start(t, strings.ReplaceAll(texts[0], "DIR", s.dir))
	waitUp(t, s.clients, s.broker)
	certificates := []tls.Certificate{s.ca.Issue(t, certtest.Leaf{Name: "plc-7"})}
	return s, &tls.Config{ServerName: "broker.test", RootCAs: s.ca.Pool(), Certificates: certificates}
}

func TestSiteTerminatesTLS(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s, device := startSiteTLS(t, echoServer(t), "[split]")
		if state, err := s.connect(t, device); err != nil || state.PeerCertificates[0].Subject.CommonName != "site" {
			t.Fatal(err)
		}
		if _, err := s.connect(t, new(tls.Config)); err == nil {
			t.Error("a device without a certificate was admitted")
		}
		eventually(t, "the connections have ended", func() bool {
			st := s.clients.g.Status()
			server, split := st.TLSServers[0], st.Peers[0].Split
			return server.Stats.Opened == 1 && server.Stats.Active == 0 && server.Failed["no certificate"] == 1 && split.Opened > 0 && split.Connections == 0
		})
		// Without sheaf, the handshake with its two certificates would have crossed the link.
		eventually(t, "both gateways count the handshake", func() bool {
			site, hub := s.clients.g.Status().Peers[0], s.broker.g.Status().Peers[0]
			return site.Sent.Bytes > 1000 && site.Received.Bytes > 1000 && hub.Sent.Bytes > 1000 && hub.Received.Bytes > 1000
		})
	})
}

func TestSiteLeavesTLSToAHubWithoutSplitMode(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		server := echoServer(t)
		s, device := startSiteTLS(t, server, fmt.Sprintf("[[tls]]\nserver = ['10.2.0.10:8883']\nto = %q\ncertificate = 'DIR/hub.crt'\nprivate_key = 'DIR/hub.key'", server))
		if state, err := s.connect(t, device); err != nil || state.PeerCertificates[0].Subject.CommonName != "hub" {
			t.Fatal(err)
		}
	})
}

// The hub selects a device's certificate only after its own handshake with that device.
func TestSiteCannotChooseAnIdentity(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		server := echoServer(t)
		s, device := startSiteTLS(t, server, fmt.Sprintf(`[split]
[[tls]]
server = ["10.2.0.10:1883"]
certificate = "DIR/hub.crt"
private_key = "DIR/hub.key"
client_ca = "DIR/ca.crt"
[[upstream]]
server = ["10.2.0.10:1883"]
to = %q
ca = "DIR/ca.crt"
identities = %q`, server, t.TempDir()))
		if _, err := s.connect(t, device); err == nil {
			t.Error("the hub relayed the connection")
		}
		eventually(t, "the hub has refused the decrypted bytes", func() bool { return s.broker.g.Status().TLSServers[0].Failed["no TLS"] == 1 })
	})
}

func TestSiteTerminatesTLSForNATS(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		l, err := t.network.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go func() {
					defer c.Close()
					_, _ = io.Copy(c, io.MultiReader(strings.NewReader("INFO {\"server_id\":\"a\"}\r\n"), c))
				}()
			}
		}()
		s, device := startSiteTLS(t, l.Addr(), "[split]")
		for _, handshakeFirst := range []bool{true, false} {
			raw := dial(t, s.address)
			_ = raw.SetDeadline(time.Now().Add(hangGuard))
			c := tls.Client(raw, device)
			lines := bufio.NewReader(raw)
			if handshakeFirst {
				lines.Reset(c)
			}
			if info, err := lines.ReadString('\n'); !strings.Contains(info, `"tls_required":true`) {
				t.Fatalf("handshake first %v: %q, %v", handshakeFirst, info, err)
			}
			lines.Reset(c)
			_, _ = io.WriteString(c, "PING\r\n")
			if line, err := lines.ReadString('\n'); line != "PING\r\n" {
				t.Errorf("handshake first %v: %q, %v", handshakeFirst, line, err)
			}
		}
	})
}

func TestStatusShowsADeviceThatHangsUpAtTheCertificate(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s, device := startSiteTLS(t, echoServer(t), "[split]")
		raw := dial(t, s.address)
		device.VerifyConnection = func(tls.ConnectionState) error { return raw.Close() }
		if tls.Client(raw, device).Handshake() == nil {
			t.Fatal("the handshake succeeded")
		}
		eventually(t, "the site reports the failure", func() bool {
			f := s.clients.g.Status().TLSServers[0].Failure
			return f.Reason == "closed" && f.Client.IsValid()
		})
	})
}

func TestSettingsDoNotCutOffASiteThatTerminatesTLS(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		for _, atStart := range []string{"true", "false"} {
			s, device := startSiteTLS(t, echoServer(t), "[sites.split]\nenabled = "+atStart)
			isSplit := func(p *status.Peer) bool { return p.Split != nil && p.Split.Active }
			awaitSite(t, s.clients, s.broker, isSplit)
			for _, split := range []*config.SiteSplit{{Enabled: new(false)}, nil} {
				cfg := *s.broker.g.live.own
				cfg.Sites = &config.Sites{Split: split}
				if err := s.broker.g.Reload(&cfg); err != nil {
					t.Fatal(err)
				}
				awaitSite(t, s.clients, s.broker, isSplit)
				if _, err := s.connect(t, device); err != nil {
					t.Errorf("with the settings %+v: %v", split, err)
				}
			}
		}
	})
}

func TestSiteCannotTurnSplitModeOnAtAPacketModeHub(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s, _ := startSiteTLS(t, echoServer(t), "[sites]\nprofile = 'metered'")
		awaitSite(t, s.clients, s.broker, func(*status.Peer) bool { return true })
		hub := s.broker.g
		if err := hub.Reload(hub.live.own); err != nil { // This decides on the offer again, now that the site has reported.
			t.Fatal(err)
		}
		if site := hub.path.peers.Active()[0]; !site.Settings.NeedsSplit() || site.Split.Enabled() {
			t.Errorf("the site needs split mode: %v; the hub offers it: %v", site.Settings.NeedsSplit(), site.Split.Enabled())
		}
	})
}
