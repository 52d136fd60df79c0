package trial

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"sheaf/internal/testbed/certtest"
)

func TestHandshakeSucceedsOnlyIfTheServerKeepsTheClient(t *testing.T) {
	own := []tls.Certificate{certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})}
	drain := func(c *tls.Conn) { _, _ = io.Copy(io.Discard, c) }
	for name, c := range map[string]struct {
		auth  tls.ClientAuthType
		serve func(*tls.Conn)
		want  error
	}{
		"a broker":                         {serve: drain},
		"a server that speaks first":       {serve: func(c *tls.Conn) { _, _ = c.Write([]byte("x")) }},
		"a broker for client certificates": {auth: tls.RequestClientCert, serve: func(c *tls.Conn) { _ = c.Handshake() }},
		"a proxy that closes at once":      {serve: func(*tls.Conn) {}, want: errNoCertificate},
		"a proxy that closes after TLS":    {serve: func(c *tls.Conn) { _ = c.Handshake() }, want: errLateClose},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				c.serve(tls.Server(server, &tls.Config{Certificates: own, ClientAuth: c.auth, SessionTicketsDisabled: true}))
			}()
			if err := shakeHands(t.Context(), client, "broker.test"); err != c.want {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
