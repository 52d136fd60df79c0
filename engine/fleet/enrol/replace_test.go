package enrol

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/tunnel"
)

// oldSite is the number of the site that these tests replace.
const oldSite = 9

func keyOf(site byte) string { return tunnel.Fingerprint{site}.String() }

// hubWithPlant returns a hub with one site, and the token with which it joined.
func hubWithPlant(t *testing.T) (*testHub, Token) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "192.168.1.0/24", "10.128.0.0/16"))
	h.wantJoin(token, oldSite, plant)
	return h, token
}

const plant = "{plant [10.99.0.2] [10.128.0.0/24]}"

func (h *testHub) tryReplacement(name string) (Token, error) {
	return InviteReplacement(h.cfg, h.peers, name, time.Now().Add(time.Hour))
}

func (h *testHub) replacement() Token {
	h.t.Helper()
	token, err := h.tryReplacement("plant")
	must(h.t, err)
	return token
}

func (h *testHub) wantKey(site byte) {
	h.t.Helper()
	if len(h.peers) != 1 || fmt.Sprint(h.peers[0].Fingerprint) != "["+keyOf(site)+"]" {
		h.t.Errorf("the hub has %v, want only the key of site %d", h.peers, site)
	}
}

func TestReplacement(t *testing.T) {
	h, first := hubWithPlant(t)
	before := h.wantJoin(first, oldSite, plant)
	token := h.replacement()
	h.wantRefusal(token, oldSite, "use the token on the new hardware")
	_, err := h.request(token, 1, "a")
	wantError(t, err, "fixes the name plant")
	h.wantKey(oldSite)

	for range 2 {
		if g := h.wantJoin(token, 1, plant); fmt.Sprint(g) != fmt.Sprint(before) {
			t.Errorf("the new hardware got %v, and the old %v", g, before)
		}
		h.restart()
	}
	h.wantRefusal(token, 2, "has been used")
	h.wantRefusal(token, oldSite, "has been used")
	h.wantRefusal(first, oldSite, "removed or replaced")
	h.wantKey(1)
	h.wantJoin(h.replacement(), 2, plant)
	h.wantRefusal(token, 1, "removed or replaced")
}

func TestReplacementFollowsThePeer(t *testing.T) {
	h, _ := hubWithPlant(t)
	token := h.replacement()
	edited, err := config.ParsePeer("plant", fmt.Appendf(nil, `fingerprint = [%q, %q]
allowed = ["10.128.0.0/24", "10.99.7.7", "10.5.0.1"]
map = { "192.168.1.0/24" = "10.128.0.0/24" }
reach = ["10.2.0.10:8883"]`, keyOf(8), keyOf(oldSite)))
	must(t, err)
	h.peers[0] = *edited
	g := h.wantJoin(token, 1, "{plant [10.99.7.7] [10.128.0.0/24 10.5.0.1/32]}")
	if got := fmt.Sprint(g.Subnets, g.Brokers); got != "[192.168.1.0/24 10.5.0.1/32] [10.2.0.10:8883]" {
		t.Errorf("got %s", got)
	}
	h.wantKey(1)
}

func TestWhatCannotBeReplaced(t *testing.T) {
	h := newHub(t)
	for name, allowed := range map[string]string{"lan": `"10.1.0.0/16"`, "exit": `["10.99.0.7", "0.0.0.0/0"]`, "table": `"10.99.0.8"`} {
		p, err := config.ParsePeer(name, fmt.Appendf(nil, "fingerprint = %q\nallowed = %s", keyOf(name[0]), allowed))
		must(t, err)
		h.peers = append(h.peers, *p)
		if name == "table" {
			h.cfg.Peers = []config.Peer{*p}
		}
	}
	must(t, os.WriteFile(tabledir.Path(h.cfg.PeersDir, "broken"), []byte("allowed ="), 0o644))
	for name, want := range map[string]string{
		"lan": "add a free address of 10.99.0.0/16", "exit": "by hand: subnet 0.0.0.0/0", "table": "[[peer]] table",
		"broken": "not in effect", "absent": "without --replace", "../lan": "expected a letter",
	} {
		_, err := h.tryReplacement(name)
		wantError(t, err, want)
	}
	if all, err := h.server.store().List(); len(all) > 0 || err != nil {
		t.Errorf("the hub has the invitations %v, %v", all, err)
	}
}

func TestReplacementOfARemovedPeer(t *testing.T) {
	h, _ := hubWithPlant(t)
	token := h.replacement()
	successor := h.peers[0]
	h.peers = nil
	h.wantRefusal(token, 1, "was removed")
	successor.Fingerprint = config.Fingerprints{keyOf(8)}
	h.peers = []config.Peer{successor}
	h.wantRefusal(token, 1, "another key")
	h.wantKey(8)
}

func TestRacingReplacements(t *testing.T) {
	h, _ := hubWithPlant(t)
	tokens := []Token{h.replacement(), sampleToken}
	_, err := h.tryReplacement("plant")
	wantError(t, err, "already has an open invitation")
	// Two commands that run at the same time both pass that check.
	inv, err := h.server.store().find(tokens[0].secret)
	must(t, err)
	must(t, h.server.store().add(tokens[1], inv))

	errs := make([]error, len(tokens))
	var sites sync.WaitGroup
	for i, token := range tokens {
		sites.Go(func() { _, errs[i] = h.request(token, byte(1+i), "") })
	}
	sites.Wait()
	winner := 0
	if errs[0] != nil {
		winner = 1
	}
	must(t, errs[winner])
	wantError(t, errs[1-winner], "has been replaced")
	h.wantKey(byte(1 + winner))
}

func TestCrashDuringReplacement(t *testing.T) {
	for saved, key := range map[bool]byte{true: 1, false: oldSite} {
		h, _ := hubWithPlant(t)
		token := h.replacement()
		h.crash(token, saved)
		h.wantKey(key)
		h.wantRefusal(token, 2, "has been used")
		h.wantJoin(token, 1, plant)
		h.wantKey(1)
	}
	// The interrupted site must not displace hardware that was invited after the crash.
	h, _ := hubWithPlant(t)
	token := h.replacement()
	h.crash(token, false)
	h.wantJoin(h.replacement(), 2, plant)
	h.wantRefusal(token, 1, "has been replaced")
	h.wantKey(2)
}

func TestFailedReplacementKeepsTheUse(t *testing.T) {
	h, _ := hubWithPlant(t)
	token := h.replacement()
	h.onAdd = func(config.Peer) error { return errors.New("the disk is full") }
	h.wantRefusal(token, 1, "see its log")
	h.wantKey(oldSite)
	h.wantJoin(token, 2, plant)
}

// A reader refuses a file whose version does not fit its content.
func TestOnlyReplacementsHaveVersion2(t *testing.T) {
	h, first := hubWithPlant(t)
	token := h.replacement()
	h.wantJoin(token, 1, plant)
	store := h.server.store()
	for path, want := range map[string]string{
		store.path(first.ID(), invitationFile):                           `{"version":1,`,
		store.path(token.ID(), invitationFile):                           `{"version":2,`,
		store.path(token.ID(), claimFile(tunnel.Fingerprint{1}, joined)): `{"version":1,`,
		store.path("", leaseLogFile):                                     `{"version":1,`,
	} {
		if text := readText(t, path); !strings.HasPrefix(text, want) {
			t.Errorf("%s has %s", path, text)
		}
	}
}

func TestStoreVersion2(t *testing.T) {
	h, _ := hubWithPlant(t)
	must(t, os.CopyFS(h.server.store().path(sampleToken.ID(), ""), os.DirFS("testdata/version2")))
	h.wantJoin(sampleToken, 1, plant)
	h.wantKey(1)
}
