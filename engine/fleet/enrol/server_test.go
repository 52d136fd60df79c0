package enrol

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func prefixes(text string) (all []netip.Prefix) {
	for s := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}

// A testHub is a hub from Init with a real store, whose peers are in memory.
type testHub struct {
	t      *testing.T
	cfg    *config.Config
	server *Server
	peers  []config.Peer
	// onAdd, if set, replaces the next call of AddPeer or ReplaceKey.
	onAdd func(config.Peer) error
}

func hubOptions(t *testing.T) InitOptions {
	return InitOptions{
		Config: filepath.Join(t.TempDir(), "etc", "sheaf.toml"), Name: "hub", Listen: ":4747", Endpoint: "127.0.0.1:4747",
		Pool: prefixes("10.99.0.0/16"), Subnets: prefixes("10.2.0.0/24"), Brokers: []netip.AddrPort{netip.AddrPortFrom(netip.Addr{}, 1883)},
	}
}

func newHub(t *testing.T) *testHub { return newHubWith(t, hubOptions(t)) }

func newHubWith(t *testing.T, o InitOptions) *testHub {
	_, err := Init(o)
	must(t, err)
	h := &testHub{t: t}
	h.cfg, err = config.Load(o.Config)
	must(t, err)
	h.restart()
	return h
}

func (h *testHub) restart() {
	h.server = NewServer(h, slog.New(slog.DiscardHandler))
	h.server.Configure(h.cfg)
}

func (h *testHub) NameOf(key tunnel.Fingerprint) string {
	if i := slices.IndexFunc(h.peers, func(p config.Peer) bool { return slices.Contains(p.Fingerprint, key.String()) }); i >= 0 {
		return h.peers[i].Name
	}
	return ""
}

func (h *testHub) HasName(name string) bool {
	return slices.ContainsFunc(h.peers, func(p config.Peer) bool { return p.Name == name })
}

func (h *testHub) Prefixes(yield func(netip.Prefix, string) bool) {
	for _, p := range h.peers {
		for _, allowed := range p.Allowed {
			if !yield(allowed.Prefix, p.Name) {
				return
			}
		}
	}
}

func (h *testHub) AddPeer(p config.Peer) error {
	if add := h.onAdd; add != nil {
		h.onAdd = nil
		return add(p)
	}
	_, err := config.MarshalPeer(&p)
	h.peers = append(h.peers, p)
	return err
}

func (h *testHub) FilePeer(name string) (*config.Peer, error) {
	if i := slices.IndexFunc(h.peers, func(p config.Peer) bool { return p.Name == name }); i >= 0 {
		return &h.peers[i], nil
	}
	return nil, nil
}

func (h *testHub) ReplaceKey(p *config.Peer, key tunnel.Fingerprint) error {
	next := *p
	next.Fingerprint = config.Fingerprints{key.String()}
	if add := h.onAdd; add != nil {
		h.onAdd = nil
		return add(next)
	}
	*p = next
	return nil
}

func terms(name string, uses int, subnets, mapped string) Invitation {
	return Invitation{Name: name, Uses: uses, Expires: time.Now().Add(time.Hour), Subnets: prefixes(subnets), Map: prefixes(mapped)}
}

func (h *testHub) invite(inv Invitation) Token {
	h.t.Helper()
	token, err := Invite(h.cfg, h.peers, nil, inv)
	must(h.t, err)
	return token
}

// request sends a token from a numbered site, which has its own key and address.
func (h *testHub) request(token Token, site byte, suffix string) (*Grant, error) {
	message, _ := json.Marshal(request{Secret: token.secret[:], Suffix: suffix})
	return parseReply(h.server.Handle(netip.AddrFrom4([4]byte{192, 0, 2, site}), tunnel.Fingerprint{site}, message))
}

func (h *testHub) wantJoin(token Token, site byte, assignment string) *Grant {
	h.t.Helper()
	g, err := h.request(token, site, "")
	must(h.t, err)
	if got := fmt.Sprint(g.Assignment); got != assignment {
		h.t.Errorf("site %d got %s, want %s", site, got, assignment)
	}
	return g
}

func (h *testHub) wantRefusal(token Token, site byte, text string) {
	h.t.Helper()
	before := len(h.peers)
	_, err := h.request(token, site, "")
	wantError(h.t, err, text)
	if len(h.peers) != before {
		h.t.Error("a refused site became a peer")
	}
}

func TestTokenWorksOnce(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "10.1.0.0/16", ""))
	h.cfg.Enrol.Routes, h.cfg.Enrol.Reach = nil, nil // The token has fixed these.
	first := h.wantJoin(token, 1, "{plant [10.99.0.2] []}")
	const want = "[10.1.0.0/16 10.99.0.2/32] [10.2.0.0/24 10.99.0.1:1883] [10.99.0.1/32 10.2.0.0/24] [10.99.0.1:1883]"
	if got := fmt.Sprint(h.peers[0].Allowed, h.peers[0].Reach, first.Routes, first.Brokers); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	h.restart()
	if again, err := h.request(token, 1, ""); !reflect.DeepEqual(first, again) || len(h.peers) != 1 {
		t.Errorf("a repeated request got %v, %v", again, err)
	}
	h.wantRefusal(token, 2, "has been used")
	h.wantRefusal(h.invite(terms("other", 1, "", "")), 1, "already belongs to the peer plant")
	h.peers = nil
	h.wantRefusal(token, 1, "was removed")
	h.wantRefusal(token, 2, "has been used")
}

func TestExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t)
		token := h.invite(terms("pump", 2, "", ""))
		time.Sleep(time.Hour - 1)
		h.wantJoin(token, 1, "{pump-1 [10.99.0.2] []}")
		time.Sleep(time.Nanosecond)
		h.wantRefusal(token, 2, "expired at 2000-01-01T01:00:00Z")
		time.Sleep(retention)
		h.invite(terms("a", 1, "", ""))
		h.wantJoin(token, 1, "{pump-1 [10.99.0.2] []}")
		time.Sleep(time.Nanosecond)
		h.invite(terms("b", 1, "", ""))
		h.wantRefusal(token, 1, "unknown")
	})
}

func TestFactoryToken(t *testing.T) {
	o := hubOptions(t)
	o.Pool = prefixes("10.99.0.0/29 fd99::/64")
	h := newHubWith(t, o)
	batch := terms("pump", 4, "192.168.1.0/24 fd01::/64", "10.128.0.0/22 fd80::/48")
	first, second := h.invite(batch), h.invite(batch)
	h.wantJoin(first, 1, "{pump-1 [10.99.0.2 fd99::2] [10.128.0.0/24 fd80::/64]}")
	h.wantJoin(second, 2, "{pump-2 [10.99.0.3 fd99::3] [10.128.1.0/24 fd80:0:0:1::/64]}")
	if got := h.peers[1].Map["192.168.1.0/24"]; got != "10.128.1.0/24" {
		t.Errorf("the subnet is mapped to %q", got)
	}
	for suffix, want := range map[string]string{"2": "was flashed again, run 'sheaf invite --replace ", "x/../y": "characters", strings.Repeat("x", 200): "too long"} {
		_, err := h.request(first, 3, suffix)
		wantError(t, err, want)
	}
	if g, err := h.request(first, 3, "SN42"); err != nil || g.Name != "pump-SN42" {
		t.Fatalf("got %v, %v", g, err)
	}
	h.wantJoin(first, 4, "{pump-3 [10.99.0.5 fd99::5] [10.128.3.0/24 fd80:0:0:3::/64]}")
	h.wantRefusal(first, 5, "10.128.0.0/22 is taken")
	h.wantJoin(h.invite(terms("last", 1, "", "")), 6, "{last [10.99.0.6 fd99::6] []}")
	h.restart()
	h.wantRefusal(first, 5, "no tunnel address is left")
	h.peers = h.peers[1:]
	h.wantRefusal(first, 5, "a day after its removal")
}

func TestCopiedKeyJoinsOnlyOnce(t *testing.T) {
	h := newHub(t)
	token := h.invite(factoryTerms())
	for _, suffix := range []string{"B-C", "B-C", ""} {
		if g, err := h.request(token, 1, suffix); err != nil || g.Name != "pump-B-C" {
			t.Fatalf("with the suffix %q: %v, %v", suffix, g, err)
		}
	}
	for _, suffix := range []string{"D", "C"} {
		_, err := h.request(token, 1, suffix)
		wantError(t, err, "already joined as pump-B-C")
	}
}

func TestHostAddressesAreBounded(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "", ""))
	for n, want := range map[int]string{maxHostAddresses: "conflicts", maxHostAddresses + 1: "malformed"} {
		host := siteHost{Addresses: slices.Repeat([]netip.Addr{netip.MustParseAddr("10.2.0.7")}, n)}
		message, _ := json.Marshal(request{Secret: token.secret[:], siteHost: host})
		_, err := parseReply(h.server.Handle(netip.IPv6Loopback(), tunnel.Fingerprint{1}, message))
		wantError(t, err, want)
	}
	for n, want := range map[int]string{maxHostAddresses: "lies inside", maxHostAddresses + 1: "malformed"} {
		message, _ := json.Marshal(request{Secret: token.secret[:], LANs: slices.Repeat(prefixes("10.2.0.0/16"), n)})
		_, err := parseReply(h.server.Handle(netip.IPv6Loopback(), tunnel.Fingerprint{1}, message))
		wantError(t, err, want)
	}
}

func TestConcurrentJoins(t *testing.T) { synctest.Test(t, testConcurrentJoins) }

func testConcurrentJoins(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("pump", 10, "192.168.1.0/24", "10.128.0.0/16"))
	var sites sync.WaitGroup
	for i := range byte(maxWaiting) {
		sites.Go(func() { h.request(token, 1+i/2, "") })
	}
	sites.Wait()
	h.cfg.Peers = h.peers
	if _, err := config.NewPeerIndex(h.cfg, tunnel.Fingerprint{}); err != nil || len(h.peers) != 10 {
		t.Errorf("%d peers: %v", len(h.peers), err)
	}
}

// crash ends the hub during site 1's enrolment, before or after the peer is saved.
func (h *testHub) crash(token Token, saved bool) {
	h.onAdd = func(p config.Peer) error {
		if saved {
			h.peers = append(slices.DeleteFunc(h.peers, func(old config.Peer) bool { return old.Name == p.Name }), p)
		}
		runtime.Goexit()
		return nil
	}
	var hub sync.WaitGroup
	hub.Go(func() { h.request(token, 1, "") })
	hub.Wait()
	h.restart()
}

func TestHubCrash(t *testing.T) {
	for saved, addresses := range map[bool][2]string{true: {"10.99.0.2", "10.99.0.3"}, false: {"10.99.0.3", "10.99.0.2"}} {
		h := newHub(t)
		token := h.invite(terms("plant", 1, "", ""))
		h.crash(token, saved)
		h.wantRefusal(token, 2, "has been used")
		h.wantJoin(h.invite(terms("other", 1, "", "")), 2, "{other ["+addresses[1]+"] []}")
		h.wantJoin(token, 1, "{plant ["+addresses[0]+"] []}")
	}
	h := newHub(t)
	token := h.invite(terms("plant", 1, "", ""))
	h.crash(token, true)
	h.peers = nil
	h.wantRefusal(token, 1, "was removed")
}

func TestFailureKeepsTheUse(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "", ""))
	h.onAdd = func(config.Peer) error { return errors.New("the disk is full") }
	h.wantRefusal(token, 1, "see its log")
	h.wantJoin(token, 2, "{plant [10.99.0.2] []}")
}

func TestFailedAttemptsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t)
		token := h.invite(terms("plant", 1, "", ""))
		for range 2 * failureBurst {
			h.wantJoin(token, 1, "{plant [10.99.0.2] []}")
		}
		for range failureBurst {
			h.wantRefusal(Token{}, 1, "unknown")
		}
		time.Sleep(failureInterval - 1)
		h.wantRefusal(token, 1, "too many")
		// One other source may share the bucket by chance, but three do not.
		if !slices.ContainsFunc([]byte{2, 3, 4}, func(site byte) bool {
			return h.server.throttle.allows(time.Now(), netip.AddrFrom4([4]byte{192, 0, 2, site}))
		}) {
			t.Error("other sources are limited too")
		}
		time.Sleep(time.Nanosecond)
		h.wantRefusal(Token{}, 1, "unknown")
		h.wantRefusal(Token{}, 1, "too many")
		if limit := &h.server.throttle; limit.bucket(netip.MustParseAddr("fd00::1")) != limit.bucket(netip.MustParseAddr("fd00::2")) {
			t.Error("the addresses of a /64 have separate limits")
		}
	})
}

func TestWaitingIsBounded(t *testing.T) {
	h := newHub(t)
	h.server.waiting.Store(maxWaiting - 1)
	h.wantRefusal(Token{}, 1, "unknown")
	h.server.waiting.Add(1)
	h.wantRefusal(Token{}, 1, "busy")
}

func FuzzRequest(f *testing.F) {
	cfg := &config.Config{Enrol: &config.Enrol{Directory: f.TempDir()}}
	for _, seed := range []string{"", "null", `{"secret":"AAAA"}`, `{"secret":"AAAAAAAAAAAAAAAAAAAAAA==","suffix":"a"}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		h := &testHub{cfg: cfg}
		h.restart()
		_, err := parseReply(h.server.Handle(netip.IPv6Loopback(), tunnel.Fingerprint{1}, message))
		wantError(t, err, "the hub refused")
	})
}
