//go:build linux && !slim

package engine

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"path/filepath"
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

// The lanes decrypt only a connection whose handshake they have seen, and they forget it when both gateways restart.
func TestRestartEndsConnectionsThatWouldStayEncrypted(t *testing.T) {
	const table = "\n[[tls]]\nserver = ['10.2.0.10:1883']\n"
	for _, mode := range []string{"", "[split]"} {
		t.Run("key log"+mode, func(t *testing.T) {
			t.Parallel()
			keyLog := fmt.Sprintf("keylog = %q\n", filepath.Join(t.TempDir(), "keys"))
			clients, broker, address := startSplitPair(t, echoServer(t), "quic", mode+table, mode+table+keyLog)
			c := dial(t, address)
			wantEcho(t, c, []byte("hello"))

			clients.restart(t)
			wantEcho(t, c, []byte("the broker's gateway still has the keys"))
			broker.restart(t)
			wantEnd(t, c)
		})
	}

	t.Run("new table", func(t *testing.T) {
		t.Parallel()
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		clients := start(t, texts[0]+"[split]")
		waitUp(t, clients, start(t, texts[1]+"[split]"))
		c := dial(t, address)
		wantEcho(t, c, []byte("hello"))

		clients.resume(t, parseChanged(t, texts[0]+"[split]", "[split]", "[split]"+table), clients.leave(t))
		wantEnd(t, c)
	})
}
