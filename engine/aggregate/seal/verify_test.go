package seal_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/engine/keylog"
	"sheaf/parsers"
)

// A recording is a connection whose secrets are in a store that all lanes of a hub share.
type recording struct {
	*sealtest.Conn
	segments []sealtest.Segment
	store    *keylog.Store
	local    int // The side of the connection that is on the hub's LAN.
}

func newRecording(suite seal.Suite, local int) *recording {
	r := &recording{Conn: sealtest.New(suite, 1, plainest), store: keylog.NewStore(0), local: local}
	r.Handshake()
	r.Data(sealtest.Client, []byte("request"))
	r.Data(sealtest.Server, []byte("reply"))
	r.segments = r.Segments(true, false)
	for label, secret := range map[string][]byte{
		"CLIENT_RANDOM":                   r.Secrets.Master,
		"CLIENT_HANDSHAKE_TRAFFIC_SECRET": r.Secrets.ClientHandshake,
		"SERVER_HANDSHAKE_TRAFFIC_SECRET": r.Secrets.ServerHandshake,
		"CLIENT_TRAFFIC_SECRET_0":         r.Secrets.ClientTraffic,
		"SERVER_TRAFFIC_SECRET_0":         r.Secrets.ServerTraffic,
	} {
		if secret != nil {
			r.store.Add(fmt.Appendf(nil, "%s %x %x", label, r.Random, secret))
		}
	}
	return r
}

func (r *recording) lane() *sealtest.Gateway {
	return sealtest.NewGateway(seal.Config{Served: sealtest.Served, Secrets: r.store}, 4)
}

// play passes segments through a lane of the hub and returns the secrets sent to its peer.
func (r *recording) play(t *testing.T, lane *sealtest.Gateway, client uint16, segments []sealtest.Segment) (sent []byte) {
	t.Helper()
	for _, s := range segments {
		key := sealtest.Key(client, s.Side)
		if s.Side != r.local {
			if _, err := lane.Receive(sealtest.Message{Key: key, Flags: s.Flags, Payload: s.Payload}); err != nil {
				t.Fatal(err)
			}
			key, s = key.Reverse(), sealtest.Segment{Flags: parsers.FlagACK}
		}
		sent = append(sent, lane.Send(key, s).Secrets...)
	}
	return sent
}

// otherHandshake returns a second connection with the same client random.
func (r *recording) otherHandshake() *sealtest.Conn {
	c := sealtest.New(r.Suite, 2, plainest)
	c.Random = r.Random
	c.Handshake()
	c.Data(r.local, make([]byte, 4000))
	return c
}

func TestSecretsStayWithTheirFlow(t *testing.T) {
	cases := map[string]func(*testing.T, *recording) []byte{
		"same random in another handshake": func(t *testing.T, r *recording) []byte {
			return r.play(t, r.lane(), 2, r.otherHandshake().Segments(true, true))
		},
		"records that span segments": func(t *testing.T, r *recording) []byte {
			var split []sealtest.Segment
			for _, s := range r.otherHandshake().Segments(true, true) {
				tail, n := s, max(len(s.Payload)-5, 0)
				s.Payload, tail.Payload, tail.Seq = s.Payload[:n], s.Payload[n:], s.Seq+uint32(n)
				split = append(split, s, tail)
			}
			return r.play(t, r.lane(), 2, split)
		},
		"both directions replayed by the peer": func(t *testing.T, r *recording) (sent []byte) {
			lane := r.lane()
			for _, s := range append(r.segments, sealtest.Segment{Flags: parsers.FlagRST}) {
				s.Side = 1 - r.local
				sent = append(sent, r.play(t, lane, 2, []sealtest.Segment{s})...)
			}
			return sent
		},
		"recording echoed by a local host": func(t *testing.T, r *recording) []byte {
			r.play(t, r.lane(), 1, r.segments)
			return r.play(t, r.lane(), 2, r.segments)
		},
		"recording routed back to the peer": func(t *testing.T, r *recording) []byte {
			cfg := seal.Config{Served: sealtest.Served, Secrets: r.store, Trusted: func(netip.Addr) bool { return true }}
			return r.play(t, sealtest.NewGateway(cfg, 4), 2, r.segments)
		},
	}
	for name, misuse := range cases {
		for _, suite := range seal.Suites() {
			for local, side := range []string{"client", "server"} {
				t.Run(fmt.Sprintf("%s/%v/key log at the %s", name, suite, side), func(t *testing.T) {
					r := newRecording(suite, local)
					if sent := misuse(t, r); len(sent) > 0 {
						t.Errorf("the other peer received %d bytes of secrets", len(sent))
					}
					if sent := r.play(t, r.lane(), 1, r.segments); len(sent) < 2*suite.SecretLen() {
						t.Errorf("the owner received only %d bytes of secrets", len(sent))
					}
				})
			}
		}
	}
}

// A record that authenticates under a key from the peer does not verify the hub's entry.
func TestPeerKeyVerifiesNothing(t *testing.T) {
	r := newRecording(seal.AES128GCM13, sealtest.Server)
	l, c := newLink(t, 8, 8), r.otherHandshake()
	l.logs[sealtest.Server].Add(r.Random, r.Secrets, 0)
	l.logs[sealtest.Client].Add(c.Random, c.Secrets, 0)
	for i := range 8 {
		c.Data(1-i%2, []byte("text"))
	}
	for _, m := range handshakes(l, c, nil) {
		if bytes.Contains(m.Secrets, r.Secrets.ClientTraffic) || bytes.Contains(m.Secrets, r.Secrets.ServerTraffic) {
			t.Error("the peer received a secret of the other handshake")
		}
	}
	if l.ends[sealtest.Server].Stats.Records == 0 {
		t.Error("the peer's key was never used")
	}
}

// The Source may evict an entry and create another under the same random at any moment.
func TestReplacedEntryIsNotMixed(t *testing.T) {
	r := newRecording(seal.AES128GCM13, sealtest.Server)
	own, foreign := r.Secrets, r.otherHandshake().Secrets
	own.ClientTraffic = nil
	for _, entries := range [][2]seal.Secrets{{own, foreign}, {foreign, own}} {
		for at := range 6 {
			source := &replacingSource{at: at}
			for i, e := range entries {
				source.logs[i].Add(r.Random, e, 0)
			}
			sent := r.play(t, sealtest.NewGateway(seal.Config{Served: sealtest.Served, Secrets: source}, 4), 1, r.segments)
			if bytes.Contains(sent, foreign.ClientTraffic) || bytes.Contains(sent, foreign.ServerTraffic) {
				t.Errorf("replaced after %d look-ups: the peer received a secret of the other handshake", at)
			}
		}
	}
}

// A replacingSource switches from its first log to its second after some look-ups.
type replacingSource struct {
	logs [2]sealtest.Log
	at   int
}

func (s *replacingSource) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	if s.logs[0].Asked < s.at {
		return s.logs[0].Secrets(random)
	}
	return s.logs[1].Secrets(random)
}

// A hello from the wrong direction does not disturb the handshake.
func TestHelloCountsOnlyInItsDirection(t *testing.T) {
	r := newRecording(seal.RSAChaCha20Poly1305, sealtest.Server)
	lane := r.lane()
	r.play(t, lane, 1, r.segments[:4])
	r.play(t, lane, 1, []sealtest.Segment{{Side: sealtest.Client, Payload: r.otherHandshake().Flights[1].Bytes}})
	if len(r.play(t, lane, 1, r.segments[4:])) == 0 {
		t.Error("a ServerHello from the client replaced the server's")
	}
}

// With a predicted Finished, a peer could complete the handshake of a replayed ClientHello.
func TestResumedFinishedIsNotPredicted(t *testing.T) {
	choices := 0
	l, c := newHandshake(t, func(n int) int {
		if n == 3 {
			choices++
			if choices == 2 { // The second three-way choice decides on resumption.
				return 2
			}
		}
		return 0
	})
	if m := handshakes(l, c, nil); !m[3].Opened || len(m[4].Payload) < finishedRecord {
		t.Errorf("server flight decrypted: %v; the client's Finished was sent as % x", m[3].Opened, m[4].Payload)
	}
}
