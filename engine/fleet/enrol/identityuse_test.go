package enrol

import (
	"strings"
	"testing"

	"sheaf/engine/config"
)

func wantUse(t *testing.T, o JoinOptions, withTLS bool, want IdentityUse) {
	t.Helper()
	o.TLS = withTLS
	g, _, err := Join(t.Context(), o)
	must(t, err)
	if g.IdentityUse != want {
		t.Errorf("with TLS %v, the hub reports %q, want %q", withTLS, g.IdentityUse, want)
	}
}

func TestNewSiteWithTLSHasStrictIdentities(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	wantUse(t, o, true, identityUseStrict)
	wantUse(t, o, false, identityUseStrict) // A site cannot lift the rule.
	text, err := config.MarshalPeer(&h.peers[0])
	must(t, err)
	if !strings.HasPrefix(string(text), "version = 3\n") || !strings.Contains(string(text), "strict_identities = true") {
		t.Errorf("the peer's file is:\n%s", text)
	}

	h.cfg.Upstreams[0].Certificate = "client.crt"
	wantUse(t, o, true, identityUseShared)
}

func TestJoinedSiteKeepsItsUseOfIdentities(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	wantUse(t, o, false, identityUseSite)
	wantUse(t, o, true, identityUseSite)
	o.Token = Token{}
	wantUse(t, o, true, identityUseSite)

	h.peers[0].StrictIdentities = true
	wantUse(t, o, true, identityUseStrict)
}
