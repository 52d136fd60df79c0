package identity

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
)

func newKey(t testing.TB) Key {
	t.Helper()
	k, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func newIdentity(t *testing.T) *Identity {
	t.Helper()
	id, err := New(newKey(t))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestCertificateHasNoName(t *testing.T) {
	if bytes.Contains(newIdentity(t).certificate.Certificate[0], []byte("sheaf")) {
		t.Error("the certificate names the product")
	}
}

type countingConn struct {
	net.Conn
	written *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// If this fails, resumption has become worth enabling.
func TestResumptionSavesNothing(t *testing.T) {
	secondHandshake := func(tickets bool) int64 {
		client, server := newIdentity(t).TLSConfig(nil), newIdentity(t).TLSConfig(nil)
		client.SessionTicketsDisabled, server.SessionTicketsDisabled = !tickets, !tickets
		client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		var written atomic.Int64
		for i := range 2 {
			written.Store(0)
			a, b := net.Pipe()
			defer a.Close()
			go tls.Server(countingConn{b, &written}, server).Write([]byte{0})
			conn := tls.Client(countingConn{a, &written}, client)
			if _, err := conn.Read(make([]byte, 1)); err != nil || conn.ConnectionState().DidResume != (tickets && i == 1) {
				t.Fatalf("handshake %d with tickets %v: resumed %v, error %v", i, tickets, conn.ConnectionState().DidResume, err)
			}
		}
		return written.Load()
	}
	full, resumed := secondHandshake(false), secondHandshake(true)
	t.Logf("a full handshake takes %d bytes and a resumed one %d", full, resumed)
	if resumed < full*97/100 {
		t.Error("resumption saves more than 3 %")
	}
}
