//go:build linux

package tls

import (
	"crypto/tls"
	"testing"

	"sheaf/e2e/internal/lab"
)

// With the broker's key log, the gateways see the messages inside split TLS connections.
func TestSplitTLSKeyLog(t *testing.T) {
	lab.Parallel(t)
	base := lab.New(t, 2)
	p, keylog := base.NewPKI(), base.NewKeyLog()
	base.Broker().StartMosquittoWith(base.PreloadEnv(keylog), p.MosquittoListener(base.TLSBrokerAddress())...)
	l := base.Split(lab.TunnelOptions{Offload: true, Tables: base.KeyLogTables(base.Broker(), keylog, false, base.TLSBrokerAddress())}, "")
	l.WantFanOuts(lab.FanOut{Protocol: "mqtt", Broker: l.TLSBrokerAddress(), TLS: &lab.Credentials{Authority: p.Path("ca.pem")}},
		lab.FanOut{Protocol: "mqtt", QoS: 1, Broker: l.TLSBrokerAddress(), TLS: &lab.Credentials{Authority: p.Path("ca.pem"), Max: tls.VersionTLS12}})
	for _, g := range []*lab.Gateway{l.Site, l.Hub} {
		if messages, events := g.Counted(stateKey); messages == 0 {
			t.Errorf("%s has decrypted no message: %+v", g.Name, events)
		}
	}
}
