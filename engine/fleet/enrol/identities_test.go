package enrol

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/tunnel"
)

func (h *testHub) attachIdentity(token Token, name string) siteidentity.Identity {
	invitation := siteidentity.Invitation(token.ID(), name, time.Now().Add(time.Hour))
	return identitytest.Give(h.t, siteidentity.StoreOf(h.cfg), invitation, name, time.Time{})
}

func (h *testHub) wantIdentities(site byte, want ...siteidentity.Identity) {
	h.t.Helper()
	got, err := siteidentity.StoreOf(h.cfg).Load(siteidentity.Site("", tunnel.Fingerprint{site}))
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		h.t.Errorf("site %d has %v, want %v; %v", site, got, want, err)
	}
}

func TestIdentitiesPassToTheSiteAndItsReplacement(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "192.168.1.0/24", "10.128.0.0/16"))
	id := h.attachIdentity(token, "plant")
	h.onAdd = func(config.Peer) error { return errors.New("the disk is full") }
	h.wantRefusal(token, 1, "could not save")
	h.wantIdentities(1)
	for range 2 {
		h.wantJoin(token, 1, plant)
		h.wantIdentities(1, id)
	}

	h.wantJoin(h.replacement(), 2, plant)
	h.wantIdentities(2, id)

	token = h.replacement()
	renewed := h.attachIdentity(token, "plant")
	h.wantJoin(token, 3, plant)
	h.wantIdentities(3, renewed)
	if files, _ := os.ReadDir(string(siteidentity.StoreOf(h.cfg))); len(files) != 1 {
		t.Errorf("the store holds %v", files)
	}
}

func TestLaterSiteInheritsNoIdentity(t *testing.T) {
	for _, site := range []byte{1, 2} { // The first has the key of the removed site.
		for suffix, later := range map[string]Invitation{"": terms("pump-a", 1, "", ""), "a": terms("pump", 5, "", "")} {
			h := newHub(t)
			token := h.invite(terms("pump-a", 1, "", ""))
			h.attachIdentity(token, "pump-a")
			h.wantJoin(token, 1, "{pump-a [10.99.0.2] []}")
			h.peers = nil // The peer's file was deleted by hand.
			_, err := h.request(h.invite(later), site, suffix)
			must(t, err)
			h.wantIdentities(site)
		}
	}
}

func TestFactorySiteCannotTakeTheIdentityOfAnInvitedName(t *testing.T) {
	h := newHub(t)
	h.attachIdentity(h.invite(terms("pump-a", 1, "", "")), "pump-a")
	_, _ = h.request(h.invite(terms("pump", 5, "", "")), 1, "a") // The hub may refuse the name.
	h.wantIdentities(1)
}
