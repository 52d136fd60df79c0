//go:build !slim

package tlsproxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// hangGuard only keeps a failing test from hanging.
const hangGuard = time.Minute

// A liveEnd is an end on a socket of the kernel, which is read as a relay would read it.
type liveEnd struct {
	relay.End
	t        *testing.T
	memory   *budget.Budget
	received chan string
}

func newLiveEnd(t *testing.T, end relay.End, memory *budget.Budget) *liveEnd {
	e := &liveEnd{t: t, memory: memory}
	e.start(end)
	return e
}

func (e *liveEnd) start(end relay.End) {
	received := make(chan string, 1000)
	e.End, e.received = end, received
	e.t.Cleanup(end.Reset)
	go func() {
		defer close(received)
		for {
			c, n, err := end.Receive(e.memory)
			if err != nil {
				received <- fmt.Sprintf("<%v>", err)
				return
			}
			received <- string(c.Bytes[:n])
			e.memory.Put(c)
		}
	}()
}

func (e *liveEnd) expect(want string) {
	e.t.Helper()
	defer time.AfterFunc(hangGuard, e.Reset).Stop()
	var got string
	for more := range e.received {
		got += more
		if len(got) >= len(want) {
			break
		}
	}
	if got != want {
		e.t.Fatalf("the gateway reads %.80q, want %.80q", got, want)
	}
}

func (e *liveEnd) restart() *carryover.End {
	e.t.Helper()
	parts := carryover.PartsOf(e.End)
	parked := make(chan struct{})
	for _, part := range parts {
		part.Freeze(sync.OnceFunc(func() { close(parked) }))
	}
	if parts != nil {
		<-parked
	}
	saved := save(e.t, parts)
	e.Reset()

	defer saved.Socket.File.Close()
	conn, err := net.FileConn(saved.Socket.File)
	if err != nil {
		e.t.Fatal(err)
	}
	e.start(relay.StreamEnd{Stream: resume(e.t, relay.NewSocketStream(relay.NewSocket(conn), e.memory), saved)})
	return saved
}

func listen(t *testing.T, network, address string) net.Listener {
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	timer := time.AfterFunc(hangGuard, func() { l.Close() })
	t.Cleanup(func() { timer.Stop() })
	return l
}

// dialUpstream returns the end for a server with TLS, as a client without TLS gets it.
func dialUpstream(t *testing.T, address string) *liveEnd {
	u := &Upstream{Address: address, TLS: func(UpstreamClient) (*tls.Config, error) {
		return &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}, nil
	}}
	c, err := Connect(t.Context(), u, netip.AddrPort{}, netip.AddrPort{}, hangGuard)
	if err != nil {
		t.Fatal(err)
	}
	c.pinned = true // A slow test must not make it dial again.
	end, err := c.Establish(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return newLiveEnd(t, end, budget.New(1<<30, 1<<20))
}

// A server's first line is corrected even if restarts precede it and divide it.
func TestInfoIsCorrectedAfterRestarts(t *testing.T) {
	server, _ := settings(t, tls.VersionTLS13)
	l := tls.NewListener(listen(t, "tcp", "127.0.0.1:0"), server)
	accepted := make(chan net.Conn, 1)
	go func() {
		conn, _ := l.Accept()
		_ = conn.(*tls.Conn).Handshake()
		accepted <- conn
	}()
	e := dialUpstream(t, l.Addr().String())
	conn := <-accepted
	defer conn.Close()

	const line = `INFO {"server_id":"a","tls_required":true}` + "\r\n"
	e.restart()
	_, _ = io.WriteString(conn, line[:10])
	for len(e.restart().Info.Start) == 0 {
		time.Sleep(time.Millisecond)
	}
	_, _ = io.WriteString(conn, line[10:])
	e.expect(`INFO {"server_id":"a"}` + "\r\n")

	e.restart()
	_, _ = io.WriteString(conn, line)
	e.expect(line)
}

// An openSSL is a running s_client or s_server.
type openSSL struct {
	t      *testing.T
	input  *os.File
	output *bufio.Scanner
}

func startOpenSSL(t *testing.T, arguments string) *openSSL {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	// OpenSSL finds a command only at the start of a read, and this socket keeps the lines apart.
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	stdin := os.NewFile(uintptr(fds[1]), "stdin")
	defer stdin.Close()

	cmd := exec.CommandContext(t.Context(), "openssl", strings.Fields(arguments)...)
	cmd.Stdin = stdin
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = stdout.(*os.File).SetDeadline(time.Now().Add(hangGuard))

	o := &openSSL{t: t, input: os.NewFile(uintptr(fds[0]), "input"), output: bufio.NewScanner(stdout)}
	t.Cleanup(func() {
		o.input.Close()
		_ = cmd.Wait()
	})
	return o
}

func (o *openSSL) say(lines ...string) {
	for _, line := range lines {
		_, _ = o.input.WriteString(line + "\n")
	}
}

// await skips the output up to a text, and returns the rest of that line.
func (o *openSSL) await(text string) string {
	o.t.Helper()
	for o.output.Scan() {
		if _, rest, found := strings.Cut(o.output.Text(), text); found {
			return rest
		}
	}
	o.t.Fatalf("OpenSSL has ended without printing %.80q: %v", text, o.output.Err())
	return ""
}

// converse exchanges lines before and after restarts. The commands k and K update the keys, and K asks for an answer.
func converse(e *liveEnd, o *openSSL, isTLS13 bool) {
	e.t.Helper()
	for round := range 3 {
		for _, commands := range []string{"", "k", "K", "K K k"} {
			line := fmt.Sprintf("line %d %s %s", round, commands, strings.Repeat("x", 2000))
			if isTLS13 {
				o.say(strings.Fields(commands)...)
			}
			o.say(line)
			e.expect(line + "\n")

			// The last request of each later round is answered by the next process.
			if round > 0 && len(commands) > 1 {
				e.restart()
			}
			if err := e.Send([]byte("re: " + line + "\n")); err != nil {
				e.t.Fatalf("Send returns %v", err)
			}
			o.await("re: " + line)
		}

		saved := e.restart().TLS
		if isTLS13 && saved.In.Number > 5 {
			e.t.Fatalf("the inbound secret has served %d records, want OpenSSL to have updated it", saved.In.Number)
		}
	}

	if err := e.CloseWrite(); err != nil {
		e.t.Fatalf("CloseWrite returns %v", err)
	}
	e.expect("<EOF>")
}

var openSSLSuites = []string{
	"-tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256",
	"-tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384 -record_padding 256",
	"-tls1_3 -ciphersuites TLS_CHACHA20_POLY1305_SHA256",
	"-tls1_2 -cipher ECDHE-ECDSA-AES128-GCM-SHA256",
	"-tls1_2 -cipher ECDHE-ECDSA-AES256-GCM-SHA384",
	"-tls1_2 -cipher ECDHE-ECDSA-CHACHA20-POLY1305",
}

func TestRestartsWithOpenSSLAsServer(t *testing.T) {
	server, _ := settings(t, tls.VersionTLS13)
	certificate, key := certtest.Write(t, t.TempDir(), "server", server.Certificates[0])
	for _, options := range append([]string{"-tls1_3 -groups P-256 -max_send_frag 1000 -num_tickets 4"}, openSSLSuites...) {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			o := startOpenSSL(t, fmt.Sprintf("s_server -accept 127.0.0.1:0 -cert %s -key %s %s", certificate, key, options))
			e := dialUpstream(t, o.await("ACCEPT "))
			o.await("CIPHER is")
			converse(e, o, strings.Contains(options, "tls1_3"))
		})
	}
}

func TestRestartsWithOpenSSLAsClient(t *testing.T) {
	server, _ := settings(t, tls.VersionTLS13)
	server.CurvePreferences = []tls.CurveID{tls.CurveP256} // OpenSSL's first key share then causes a HelloRetryRequest.
	front := NewServer(ServerConfig{Config: func() *tls.Config { return server }})
	dir := t.TempDir()
	for i, options := range openSSLSuites {
		t.Run(options, func(t *testing.T) {
			limit := MaxRecordContent
			if i%2 == 0 {
				limit = 512
				options += " -maxfraglen 512"
			}

			// Over TCP, OpenSSL would wait for many delayed acknowledgements.
			l := listen(t, "unix", fmt.Sprintf("%s/%d", dir, i))
			ticket := t.TempDir() + "/ticket"
			for _, session := range []string{"-sess_out", "-sess_in"} {
				o := startOpenSSL(t, fmt.Sprintf("s_client -unix %s %s %s %s", l.Addr(), session, ticket, options))
				conn, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				memory := budget.New(1<<30, 1<<20)
				base := relay.NewSocketStream(relay.NewSocket(conn), memory)
				s, err := Accept(t.Context(), front, base, netip.AddrPort{}, netip.AddrPort{})
				if err != nil {
					t.Fatal(err)
				}
				if resumes := s.conn.ConnectionState().DidResume; resumes != (session == "-sess_in") {
					t.Fatalf("with %s, the session is resumed: %v", session, resumes)
				}

				e := newLiveEnd(t, relay.StreamEnd{Stream: s}, memory)
				converse(e, o, strings.Contains(options, "tls1_3"))
				if got := e.End.(relay.StreamEnd).Stream.(*resumedSession).recordLimit; got != limit {
					t.Errorf("after the restarts, the record limit is %d, want %d", got, limit)
				}
			}
		})
	}
}
