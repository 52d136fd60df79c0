//go:build linux && !slim

package engine

import "testing"

// A site that began with the hub that it prefers would put the other on standby, which ends that hub's session.
func TestRestartedSiteKeepsConnectionsAtEitherHub(t *testing.T) {
	t.Parallel()
	u := startUserspaceGroupWith(t, "quic", "split = {}\n")
	preferred, other := u.settle()
	for _, hub := range []string{preferred, other} {
		if hub == other {
			must(t, u.hubs[preferred].g.SetDraining(true))
			eventually(t, "the site has moved", func() bool { return u.g.Routes()[0].Peer == other })
			must(t, u.hubs[preferred].g.SetDraining(false))
		}

		c := u.connect()
		u.restart(t)
		wantEcho(t, c, []byte("still at "+hub))
	}
}
