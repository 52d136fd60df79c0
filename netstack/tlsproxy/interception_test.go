package tlsproxy

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/relay"
)

// A sentStream is a client that has sent some bytes and closed its side.
type sentStream struct {
	relay.Stream
	sent io.Reader
}

func (s sentStream) TryRead(b []byte) (int, error) { return s.sent.Read(b) }

// A helloRecorder is a server that keeps a client's first flight, and hangs up.
type helloRecorder struct {
	net.Conn
	flight []byte
}

func (r *helloRecorder) Write(b []byte) (int, error) {
	r.flight = append(r.flight, b...)
	return 0, io.EOF
}

// Whatever a client sends, the gateway answers nothing and can relay all of it.
func FuzzReadHello(f *testing.F) {
	var hello helloRecorder
	_ = tls.Client(&hello, &tls.Config{ServerName: "broker.test"}).Handshake()
	f.Add(hello.flight)
	f.Add(hello.flight[:100])
	for _, size := range []int{MaxFirstFlight, MaxFirstFlight + 1} {
		f.Add(append([]byte("\x16\x03\x01\x40\x00\x01\x00\xff\xff"), make([]byte, size-9)...))
	}
	own := &tls.Config{Certificates: []tls.Certificate{certtest.NewCA(f, "CA").Issue(f, certtest.Leaf{})}}
	f.Fuzz(func(t *testing.T, sent []byte) {
		near, far := net.Pipe()
		defer far.Close()
		i := &Interception{ToServer: func(*tls.ClientHelloInfo) *tls.Config { return own }}
		stream, toServer := i.readHello(t.Context(), own, sentStream{sent: bytes.NewReader(sent)}, relay.NewSocket(near))
		got, err := io.ReadAll(&streamConn{stream: stream})
		if !bytes.Equal(got, sent) || err != nil || toServer == nil && bytes.Equal(sent, hello.flight) {
			t.Errorf("%d of %d bytes are relayed, with the settings %v: %v", len(got), len(sent), toServer, err)
		}
	})
}
