package doctor

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestDoctorTestsAStandbyHub(t *testing.T) {
	var hub, site, drained, unknown tunnel.Key
	for _, key := range []*tunnel.Key{&hub, &site, &drained, &unknown} {
		var err error
		if *key, err = tunnel.GenerateKey(); err != nil {
			t.Fatal(err)
		}
	}
	standby, err := tunnel.New(tunnel.Config{
		Key: hub, Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler),
		Peers: []tunnel.PeerConfig{
			{Name: "site", Fingerprints: []tunnel.Fingerprint{site.Fingerprint()}},
			{Name: "drained", Fingerprints: []tunnel.Fingerprint{drained.Fingerprint()}},
		},
		Admit: func(p *tunnel.Peer) *tunnel.Deferral {
			if p.Name() == "drained" {
				return &tunnel.Deferral{Reason: tunnel.ReasonDraining, RetryAfter: time.Minute}
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer standby.Close()
	if err := standby.Start(); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		own, pinned   *tunnel.Key
		carrier, want string
	}{
		{&site, &hub, "quic", "ok peer second is on standby, and accepts this site's key"},
		{&site, &hub, "tls", "ok peer second is on standby, and accepts this site's key"},
		{&unknown, &hub, "quic", "FAIL peer second is on standby, and would refuse this site"},
		{&unknown, &hub, "tls", "FAIL peer second is on standby, and would refuse this site"},
		{&site, &unknown, "quic", "FAIL peer second is on standby, and could not take over"},
		{&drained, &hub, "quic", "warn peer second is on standby, and takes no sites"},
		{nil, &hub, "quic", "warn peer second is on standby, and was not tested"},
		{&site, &hub, "plain", "cannot be tested over the plain transport"},
	} {
		var out bytes.Buffer
		peer := engine.Peer{Name: "second", Endpoint: standby.Addr().String(), Fingerprint: []string{test.pinned.Fingerprint().String()}}
		d := &doctor{
			host: &host{links: fakePath{}}, key: test.own, out: &out,
			cfg:     &engine.Config{Carrier: []string{test.carrier}, Peers: []engine.Peer{peer}},
			running: &engine.Status{Peers: []status.Peer{{Name: peer.Name, State: string(tunnel.StateStandby)}}},
		}
		d.checkPeers(t.Context())
		if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, test.want) {
			t.Errorf("over %s, want %q in:\n%s", test.carrier, test.want, &out)
		}
		if standby.Peer("site").Status().Connected {
			t.Error("the hub takes the site for connected")
		}
	}
}
