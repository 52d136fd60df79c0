package tunnel

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/identity"
)

// other is an incompatible lane version.
const other = laneVersion + 1

const alpn = identity.ALPN

// A logRecorder collects a tunnel's log lines of level INFO and above.
type logRecorder struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logRecorder) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// lines returns the lines that contain all of the words.
func (l *logRecorder) lines(words ...string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
next:
	for line := range strings.Lines(l.b.String()) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue next
			}
		}
		found = append(found, line)
	}
	return found
}

// wantOnce checks that there is exactly one warning, and that it contains the
// words.
func (l *logRecorder) wantOnce(t *testing.T, words ...string) {
	t.Helper()
	warnings := l.lines("level=WARN")
	if len(warnings) != 1 || len(l.lines(append(words, "level=WARN")...)) != 1 {
		t.Errorf("not told of %q once, but:\n%s", words, strings.Join(warnings, ""))
	}
	if n := len(l.lines()); n > 3 {
		t.Errorf("%d lines", n)
	}
}

// fakePeerTLS returns a TLS configuration with the given key and application
// protocol.
func fakePeerTLS(t *testing.T, key Key, alpn string) *tls.Config {
	t.Helper()
	id, err := identity.New(key)
	if err != nil {
		t.Fatal(err)
	}
	conf := id.TLSConfig(nil)
	conf.NextProtos = []string{alpn}
	return conf
}

// listenWithVersion starts a listener that announces the given lane version,
// and returns its address. It sends the error that ends each QUIC connection to
// ends.
func listenWithVersion(t *testing.T, n *memnet.Network, c Carrier, conf *tls.Config, version byte, ends chan<- error) string {
	t.Helper()
	if c == QUIC {
		ln := listenQUIC(t, n, conf, &quic.Config{MaxIncomingStreams: 4})
		go func() {
			for {
				conn, err := ln.Accept(context.Background())
				if err != nil {
					return
				}
				if s, err := conn.OpenUniStream(); err == nil {
					s.Write([]byte{version})
					s.Close()
				}
				<-conn.Context().Done()
				ends <- context.Cause(conn.Context())
			}
		}()
		return ln.Addr().String()
	}
	ln := listenTLS(t, n, conf)
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				if _, err := io.ReadFull(conn, make([]byte, headerLen)); err != nil {
					return
				}
				conn.Write([]byte{version, byte(ReasonVersion)})
			}()
		}
	}()
	return ln.Addr().String()
}

// An initiator logs a version mismatch once, however often it retries, and
// shows it in its status.
func TestInitiatorReportsVersionMismatch(t *testing.T) {
	for name, tt := range map[string]struct {
		alpn    string
		version byte
		say     string
	}{
		"ALPN":       {"sheaf/9", laneVersion, `does not speak \"sheaf/1\"`},
		"lane newer": {alpn, other, "lanes of version 1 here, 2 there; upgrade this one"},
		"lane older": {alpn, 0, "lanes of version 1 here, 0 there; upgrade the other one"},
	} {
		for _, c := range []Carrier{QUIC, TLS} {
			runInMemory(t, name+" over "+c.String(), func(t *testing.T, n *memnet.Network) {
				key, ends, log := newKey(t), make(chan error, 100), &logRecorder{}
				a := newTunnel(t, Config{
					Network: n, Key: newKey(t), Carriers: []Carrier{c}, Logger: slog.New(slog.NewTextHandler(log, nil)),
					Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{key.Fingerprint()}, Endpoint: listenWithVersion(t, n, c, fakePeerTLS(t, key, tt.alpn), tt.version, ends)}},
				})
				ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
				defer cancel()
				go func() {
					for a.Peer("b").Status().Attempts < 3 && ctx.Err() == nil {
						time.Sleep(5 * time.Millisecond)
					}
					cancel()
				}()
				_, err := a.Peer("b").Lane(ctx, ClassMessages)
				if !errors.Is(err, ErrProtocol) || !errors.Is(err, ReasonVersion) {
					t.Errorf("error %v", err)
				}
				s := a.Peer("b").Status()
				if s.Connected || s.Attempts < 3 || !errors.Is(s.LastError, ReasonVersion) {
					t.Errorf("status %+v", s)
				}
				log.wantOnce(t, "no common version", tt.say)
				if c == QUIC && tt.version != laneVersion {
					if told := resetOf(<-ends); !told.Remote || told.Reason != ReasonVersion {
						t.Errorf("the other end is told of %v", told)
					}
				}
			})
		}
	}
}

// dialWithVersion connects with the given lane version, and returns the
// resulting error.
func dialWithVersion(t *testing.T, n *memnet.Network, c Carrier, conf *tls.Config, version byte, to string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if c == QUIC {
		conn, err := connectQUIC(ctx, n, to, conf, &quic.Config{MaxIncomingUniStreams: 1})
		if err != nil {
			return err
		}
		s, err := conn.AcceptUniStream(ctx)
		if err != nil {
			return err
		}
		b, err := io.ReadAll(s)
		if err != nil || len(b) != 1 || b[0] != laneVersion {
			t.Errorf("welcome %x, %v", b, err)
		}
		conn.CloseWithError(quic.ApplicationErrorCode(ReasonVersion), "")
		return ReasonVersion
	}
	raw, err := n.Dial("tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	conn := tls.Client(raw, conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		return err
	}
	b := appendHeader(nil, header{})
	b[0] = version
	if _, err := conn.Write(b); err != nil {
		return err
	}
	var answer [answerLen]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return err
	}
	if answer[0] != laneVersion {
		t.Errorf("answer %v", answer)
	}
	return Reason(answer[1])
}

// A listener also logs a version mismatch once.
func TestListenerReportsVersionMismatch(t *testing.T) {
	for name, tt := range map[string]struct {
		alpn string
		say  string
		quic string
	}{
		"ALPN": {"sheaf/9", "sheaf/9", "sheaf/9"},
		"lane": {alpn, "lanes of version 1 here, 2 there; upgrade this one", "does not open lanes of version 1"},
	} {
		for _, c := range []Carrier{QUIC, TLS} {
			runInMemory(t, name+" over "+c.String(), func(t *testing.T, n *memnet.Network) {
				key, log := newKey(t), &logRecorder{}
				b := newTunnel(t, Config{
					Network: n, Key: newKey(t), Carriers: []Carrier{c}, Listen: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(log, nil)),
					Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{key.Fingerprint()}}},
				})
				for calls := range uint64(3) {
					err := dialWithVersion(t, n, c, fakePeerTLS(t, key, tt.alpn), other, b.Addr().String())
					if name == "lane" && err != ReasonVersion || name == "ALPN" && !strings.Contains(dialError(err, Fingerprint{}).Error(), "does not speak") {
						t.Errorf("the caller sees %v", err)
					}
					eventually(t, "the end of the call", func() bool { return b.Refused() > calls })
				}
				say := tt.say
				if c == QUIC {
					say = tt.quic
				}
				log.wantOnce(t, "no common version", say)
				if b.Refused() != 3 || b.Peer("a").Status().Connected {
					t.Errorf("%d calls refused; %+v", b.Refused(), b.Peer("a").Status())
				}
			})
		}
	}
}

// After a lane is declined, the other end reads the remaining data and, over
// QUIC, the reason. The next lane is delayed.
func TestDecline(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		for _, why := range []error{ReasonVersion, nil} {
			a, b := p.lanes(t, ClassMessages)
			for l, text := range map[*Lane]string{a: "I speak 1", b: "I speak 2"} {
				if _, err := l.Write([]byte(text)); err != nil {
					t.Fatal(err)
				}
			}
			var got [9]byte
			if _, err := io.ReadFull(b, got[:]); err != nil || string(got[:]) != "I speak 1" {
				t.Fatalf("the stream delivers %q, %v, want \"I speak 1\"", got, err)
			}
			b.Decline(why)
			a.SetReadDeadline(time.Now().Add(testTimeout))
			rest, err := io.ReadAll(a)
			if told := why != nil && c[0] == QUIC; string(rest) != "I speak 2" || told != errors.Is(err, ReasonVersion) || !told && err != nil {
				t.Fatalf("the stream ends with %q, %v, want \"I speak 2\", and ReasonVersion only if QUIC carries a reason", rest, err)
			}
			a.Decline(why)
		}
		p.toB.mu.Lock()
		pace := &p.toB.lanes.classes[ClassMessages].pace
		if pace.pause < declineMin {
			t.Errorf("the next lane waits for %v", pace.pause)
		}
		pace.pause = time.Hour
		p.toB.mu.Unlock()
		wantNoLane(t, p.toB)
	})
}
