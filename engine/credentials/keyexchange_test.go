package credentials

import (
	"crypto/tls"
	"net"
	"testing"

	"sheaf/internal/testbed/certtest"
)

// A server that lacks ML-KEM must get the cheapest curve that it has. The godebug line of go.mod sees to that.
func TestClientPrefersCheapKeyExchange(t *testing.T) {
	ca := certtest.NewCA(t, "ca")
	leaf := ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})
	client, err := OpenClient(ClientConfig{ServerName: "broker.test"})
	if err != nil {
		t.Fatal(err)
	}

	classical := []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	for name, test := range map[string]struct {
		version uint16
		curves  []tls.CurveID
		want    tls.CurveID
		retries bool
	}{
		"ML-KEM":         {tls.VersionTLS13, nil, tls.X25519MLKEM768, false},
		"TLS 1.3":        {tls.VersionTLS13, classical, tls.X25519, false},
		"TLS 1.2":        {tls.VersionTLS12, classical, tls.X25519, false},
		"without X25519": {tls.VersionTLS12, classical[1:], tls.CurveP256, false},
		"only P-256":     {tls.VersionTLS13, classical[1:2], tls.CurveP256, true},
		"only P-384":     {tls.VersionTLS13, classical[2:3], tls.CurveP384, true},
		"only P-521":     {tls.VersionTLS13, classical[3:], tls.CurveP521, true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := client.Config("")
			if err != nil {
				t.Fatal(err)
			}
			cfg.RootCAs = ca.Pool()
			server := &tls.Config{Certificates: []tls.Certificate{leaf}, MaxVersion: test.version, CurvePreferences: test.curves}

			state := shakeHandsOverLoopback(t, cfg, server)
			if state.CurveID != test.want || state.HelloRetryRequest != test.retries {
				t.Errorf("the handshake uses %v, with a retry: %t; want %v and %t", state.CurveID, state.HelloRetryRequest, test.want, test.retries)
			}
		})
	}
}

// shakeHandsOverLoopback returns the client's state after a handshake. A retry would block on a pipe without a buffer.
func shakeHandsOverLoopback(t *testing.T, client, server *tls.Config) tls.ConnectionState {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			_ = tls.Server(conn, server).Handshake() // The client reports a failure.
		}
	}()

	conn, err := tls.Dial("tcp", l.Addr().String(), client)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.ConnectionState()
}
