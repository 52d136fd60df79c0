package tunnel

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
)

// reload configures a tunnel with its own key and one peer that may use any of
// the given keys.
func reload(t *testing.T, tun *Tunnel, own Key, name, endpoint string, of ...Key) {
	t.Helper()
	cfg := PeerConfig{Name: name, Endpoint: endpoint}
	for _, k := range of {
		cfg.Fingerprints = append(cfg.Fingerprints, k.Fingerprint())
	}
	if err := tun.Reload(own, []PeerConfig{cfg}); err != nil {
		t.Fatal(err)
	}
}

// wantEnded expects a lane to be over already.
func wantEnded(t *testing.T, l *Lane, why error) {
	t.Helper()
	if _, err := l.Write([]byte("x")); !errors.Is(err, why) {
		t.Errorf("write: %v, want %v", err, why)
	}
}

// wantFailure dials a peer until an attempt fails with the given error.
func wantFailure(t *testing.T, p *Peer, why error) (err error) {
	t.Helper()
	eventually(t, why.Error(), func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err = p.Lane(ctx, ClassMessages)
		return errors.Is(err, why)
	})
	return err
}

// The peer lists both keys, the owner switches, the peer drops the old one: only the
// switch costs an epoch.
func TestKeyRotation(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		ka, kb, at := newKey(t), newKey(t), p.cfgB.Listen
		a, b := p.lanes(t, ClassMessages)
		reload(t, p.a, p.ka, "b", at, p.kb, kb)
		reload(t, p.b, p.kb, "a", "", p.ka, ka)
		say(t, a, b, "both are listed")

		reload(t, p.a, ka, "b", at, p.kb, kb)
		wantEnded(t, a, ReasonKey)
		_, b = talk(t, p.toB, p.toA, ClassMessages)
		reload(t, p.b, kb, "a", "", p.ka, ka)
		wantEnded(t, b, ReasonKey)
		a, b = talk(t, p.toB, p.toA, ClassMessages)
		if p.toA.Status().Fingerprint != ka.Fingerprint() || p.toB.Status().Fingerprint != kb.Fingerprint() {
			t.Errorf("the peers are %+v and %+v, want both with their new keys", p.toA.Status(), p.toB.Status())
		}

		reload(t, p.a, ka, "b", at, kb)
		reload(t, p.b, kb, "a", "", ka)
		wantFailure(t, newTunnel(t, Config{Network: n, Key: p.ka, Carriers: c, Peers: []PeerConfig{*p.toB.cfg.Load()}}).Peer("b"), ErrRefused)
		say(t, b, a, "the old ones are gone")
	})
}

// joinKeys returns the key of a file that holds several.
func joinKeys(t *testing.T, keys ...Key) Key {
	t.Helper()
	var text []byte
	for _, k := range keys {
		path := filepath.Join(t.TempDir(), "key")
		saveErr := k.Save(path)
		b, err := os.ReadFile(path)
		text = append(text, b...)
		if err != nil {
			t.Fatalf("saving a key gives %v, and reading it %v", saveErr, err)
		}
	}
	path := filepath.Join(t.TempDir(), "key")
	writeErr := os.WriteFile(path, text, 0o600)
	joined, err := LoadKey(path)
	if err != nil {
		t.Fatalf("writing the joined keys gives %v, and loading them %v", writeErr, err)
	}
	return joined
}

func TestListenerPresentsTheKeyThatIsExpected(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, carrier := range []Carrier{QUIC, TLS} {
			p, next := newPair(t, n, []Carrier{carrier}, nil), newKey(t)
			reload(t, p.b, joinKeys(t, next, p.kb), "a", "", p.ka)
			for _, expected := range []Key{next, p.kb} {
				reload(t, p.a, p.ka, "b", p.cfgB.Listen, expected)
				talk(t, p.toB, p.toA, ClassMessages)
				if got := p.toB.Status().Fingerprint; got != expected.Fingerprint() {
					t.Errorf("%v: the listener presents %v, want %v", carrier, got, expected)
				}
			}
			_, b := talk(t, p.toB, p.toA, ClassMessages)
			reload(t, p.b, next, "a", "", p.ka)
			wantEnded(t, b, ReasonKey)
			wantFailure(t, p.toB, ErrWrongKey)
		}
	})
}

func TestWithdrawnKeyEndsAtOnce(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		a, b := p.lanes(t, ClassMessages)
		reload(t, p.b, p.kb, "a", "", newKey(t))
		wantEnded(t, b, ReasonKey)
		wantReset(t, a)
		wantFailure(t, p.toB, ErrRefused)
		if s := p.toA.Status(); s.Connected {
			t.Errorf("the status is %+v, want no connection", s)
		}

		p = newPair(t, n, c, nil)
		a, b = p.lanes(t, ClassMessages)
		reload(t, p.a, p.ka, "b", p.cfgB.Listen, newKey(t))
		wantEnded(t, a, ReasonKey)
		wantReset(t, b)
		wantFailure(t, p.toB, ErrWrongKey)
	})
}

// A connection that is authenticated but has no lane yet is rejected when
// either end withdraws the key.
func TestWithdrawnKeyEndsPendingConnections(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, carrier := range DefaultCarriers {
			p := newPair(t, n, nil, nil)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			c, d := dial(t, p.toB, carrier), dial(t, p.toB, carrier)
			reload(t, p.a, p.ka, "b", p.cfgB.Listen, newKey(t))
			if err := p.toB.dialer.take(ctx, c, ClassMessages); !errors.Is(err, ReasonKey) {
				t.Errorf("%v: taken: %v", carrier, err)
			}
			reload(t, p.b, p.kb, "a", "", newKey(t))
			if carrier == QUIC {
				eventually(t, "the end of the call", func() bool { return d.(*quicConn).Context().Err() != nil })
				continue
			}
			d.(*tcpConn).SetReadDeadline(time.Now().Add(testTimeout))
			if _, err := d.(*tcpConn).Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the call over TLS stays")
			}
		}
	})
}

func TestPeersComeAndGo(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		_, b := p.lanes(t, ClassMessages)
		reload(t, p.b, p.kb, "renamed", "", p.ka)
		wantEnded(t, b, ErrClosed)
		if _, err := p.toA.Lane(t.Context(), ClassBulk); !errors.Is(err, ErrClosed) || p.b.Peer("a") != nil {
			t.Errorf("a peer that was removed: %v", err)
		}
		talk(t, p.toB, p.b.Peer("renamed"), ClassMessages)
		p.b.Close()
		if err := p.b.Reload(p.kb, nil); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// An endpoint is added, corrected during the backoff after a failure, and
// removed.
func TestEndpointChanges(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, nil, func(a, b *Config) {
			a.Listen, a.BackoffMin = "127.0.0.1:0", time.Hour
			a.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{b.Key.Fingerprint()}}}
		})
		reload(t, p.a, p.ka, "b", newPair(t, n, nil, nil).cfgB.Listen, p.kb)
		wantFailure(t, p.toB, ErrWrongKey)
		reload(t, p.a, p.ka, "b", p.cfgB.Listen, p.kb)
		a, b := p.lanes(t, ClassMessages)
		reload(t, p.a, p.ka, "b", "", p.kb)
		say(t, a, b, "the connection stays")
	})
}

func TestReloadIsAllOrNothing(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, nil, nil)
		a, b := p.lanes(t, ClassMessages)
		key := newKey(t)
		f, g, h := newKey(t).Fingerprint(), newKey(t).Fingerprint(), newKey(t).Fingerprint()
		for _, bad := range [][]Fingerprint{nil, {g, {}}, {g, f}, {g, key.Fingerprint()}, {g, h, p.ka.Fingerprint()}} {
			err := p.b.Reload(key, []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{f}}, {Name: "c", Fingerprints: bad}})
			if !errors.Is(err, ErrConfig) || p.b.Peer("c") != nil || p.b.Fingerprint() != p.kb.Fingerprint() {
				t.Errorf("reloading with the fingerprints %v gives %v, want ErrConfig and nothing changed", bad, err)
			}
		}
		say(t, a, b, "as before")
	})
}
