package split

import "testing"

// A replica that sees the site's old token would resume streams that the site has reset.
func TestReturnToAReplicaBeginsANewSession(t *testing.T) {
	for others, isRemembered := range map[int]bool{1: true, maxFormerTokens: true, maxFormerTokens + 1: false} {
		bubble(t, func(t *testing.T, l *link) {
			moveTo := func(hub *gateway) {
				l.down()
				l.hub = hub
				l.up()
			}
			first, token := l.hub, l.site.Offer().Session
			for range others {
				moveTo(l.newGateway(burst))
			}
			if l.site.Offer().Session != token {
				t.Error("a move to a new replica has cost an epoch")
			}
			moveTo(first)
			if isNew := l.site.Offer().Session != token; isNew != isRemembered {
				t.Errorf("after %d other replicas, the token is new: %v", others, isNew)
			}
			moveTo(first)
			if !l.site.Active() {
				t.Error("the next epoch has no split mode")
			}
		})
	}
}
