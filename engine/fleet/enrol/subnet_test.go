package enrol

import (
	"net/netip"
	"slices"
	"testing"

	"sheaf/engine/config"
)

func TestJoinWithoutATokenRecordsANewLAN(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	g, _, err := Join(t.Context(), o)
	must(t, err)
	p, err := h.server.roster.FilePeer(g.Name)
	must(t, err)
	lan := netip.MustParsePrefix("192.168.7.0/24")
	p.Allowed = append(p.Allowed, config.Prefix{Prefix: lan})
	_, _, err = Join(t.Context(), JoinOptions{Config: o.Config})
	must(t, err)
	if note := readFacts(t, o.Config).Invited(); !slices.Contains(note.LANs, lan) {
		t.Errorf("the site has recorded %v", note.LANs)
	}
}

func TestOpenTokenGetsTheAddedReach(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	server := netip.MustParseAddrPort("10.44.0.7:1883")
	h.cfg.Sites = &config.Sites{Reach: []string{server.String()}}
	g, _, err := Join(t.Context(), o)
	must(t, err)
	if !contains(g.Routes, server.Addr()) || !slices.Contains(g.Brokers, server) {
		t.Errorf("the site has the routes %v and the brokers %v", g.Routes, g.Brokers)
	}
	if slices.Contains(h.peers[0].Reach, server.String()) {
		t.Error("the peer file has the destination, so it cannot be taken back")
	}
}
