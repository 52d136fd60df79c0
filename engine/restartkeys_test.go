//go:build linux && !slim

package engine

import (
	"bytes"
	"crypto/tls"
	"testing"
)

// If a connection is idle while both gateways restart, neither lane can get its keys from the other.
func TestTerminatedTLSStaysDecryptedAfterBothRestart(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			t.Parallel()
			s := startFront(t, echoServer(t), "")
			c := s.dialTLS(t, &tls.Config{MaxVersion: version})
			message := bytes.Repeat([]byte("pressure high "), 20)
			const messages = 10
			talk := func() {
				for range messages {
					wantEcho(t, c, message)
				}
			}
			talk()

			left := s.broker.leave(t)
			s.clients.restart(t)
			s.broker.resume(t, s.broker.g.cfg, left)
			talk()

			// The site gets its keys with the hub's first segment, so it may miss one record.
			for name, gateway := range map[string]*site{"site": s.clients, "hub": s.broker} {
				eventually(t, "the "+name+" has decrypted its records", func() bool {
					return gateway.g.Status().Peers[0].Lanes[0].TLS.Records >= messages-1
				})
			}
		})
	}
}
