package tlsproxy

import (
	"io"
	"net"
	"strings"
	"testing"

	"sheaf/netstack/internal/relay"
)

// A readerConn returns the parts of a stream in separate reads.
type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func splitAt(stream string, at int) net.Conn {
	return readerConn{r: io.MultiReader(strings.NewReader(stream[:at]), strings.NewReader(stream[at:]))}
}

// paddedInfo returns an INFO line of n bytes that requires TLS.
func paddedInfo(n int) string {
	const line = `INFO {"server_id":"a","tls_required":true}`
	return line + strings.Repeat(" ", n-len(line)-2) + "\r\n"
}

func TestInfoIsCorrected(t *testing.T) {
	const plain, secure = `INFO {"server_id":"a"}` + "\r\n", `INFO {"server_id":"a","tls_required":true}` + "\r\n"
	for _, test := range []struct {
		server    string
		clientTLS bool
		want      string // An empty string stands for the server's bytes.
	}{
		{plain + "PING\r\n", true, secure + "PING\r\n"},
		{`INFO {"server_id":"a", "tls_required": true, "tls_verify":true,"tls_available":true} ` + "\r\n" + secure, false, plain + secure},
		{paddedInfo(maxInfoLength), false, plain},
		{paddedInfo(maxInfoLength + 1), false, ""},
		{`INFO {"level":3}` + "\n", true, ""},
		{`INFO {"server_id":"a"`, true, ""},
		{"\x20\x02\x00\x00" + plain, true, ""},
	} {
		if test.want == "" {
			test.want = test.server
		}
		for at := len(infoPrefix); at <= len(test.server); at += 1 + at/8 {
			if got := receiveAll(&infoEnd{End: relay.NewSocket(splitAt(test.server, at)), clientTLS: test.clientTLS}); got != test.want {
				t.Fatalf("%.80q split at %d became %.80q", test.server, at, got)
			}
		}
	}
}

// A NATSConn removes nothing but a first line that offers TLS, wherever the stream is split.
func FuzzNATSConn(f *testing.F) {
	f.Add(paddedInfo(50)+"\x16\x03\x03", uint(3))
	f.Add(`INFO {"server_id":"a"}`+"\r\n-ERR", uint(30))
	f.Add("\x16\x03\x03", uint(0))
	f.Fuzz(func(t *testing.T, stream string, at uint) {
		want := stream
		if info, rest := cutInfo([]byte(stream)); info.offersTLS() {
			want = string(rest)
			if again, _ := cutInfo(info.line(false)); again.offersTLS() {
				t.Errorf("the corrected line offers TLS")
			}
		} else if isPartialInfo([]byte(stream)) {
			want = ""
		}
		got, _ := io.ReadAll(&NATSConn{Conn: splitAt(stream, int(at%uint(len(stream)+1)))})
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
