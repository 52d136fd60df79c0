package settings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"sheaf/engine/config"
)

// A claim is what must be proven before a site changes its hubs. Without hubs there is nothing to prove.
type claim struct {
	hubs []config.Peer
	// all is set if each of the hubs must answer. Otherwise one suffices.
	all bool
}

// newClaim returns the claim for a change of hubs. While a hub is up, the site gives up neither its
// connection nor the endpoint or key of a spare hub for something that does not work.
func newClaim(current, next []config.Peer, isUp func(name string) bool) claim {
	if slices.Equal(addressesOf(current), addressesOf(next)) {
		return claim{}
	}
	var changed []config.Peer
	staysUp := false
	for _, hub := range next {
		switch old := byName(current, hub.Name); {
		case old == nil:
		case addressOf(old) != addressOf(&hub):
			changed = append(changed, hub)
		case isUp(hub.Name):
			staysUp = true
		}
	}
	switch {
	case len(changed) > 0 && slices.ContainsFunc(current, func(hub config.Peer) bool { return isUp(hub.Name) }):
		return claim{hubs: changed, all: true}
	case staysUp:
		return claim{}
	}
	return claim{hubs: next}
}

// A verifier tests the endpoint and keys of a hub.
type verifier func(context.Context, *config.Peer) error

// prove tests one hub at a time, because handshakes compete with the messages on a slow link.
func (c claim) prove(ctx context.Context, verify verifier) (all error) {
	for i := range c.hubs {
		err := verify(ctx, &c.hubs[i])
		if err == nil && !c.all {
			return nil
		}
		if err != nil {
			all = errors.Join(all, fmt.Errorf("%s: %w", c.hubs[i].Endpoint, err))
		}
		if err != nil && c.all {
			break
		}
	}
	return all
}

// A prover proves one claim at a time in the background. The zero value is ready.
type prover struct {
	// result gets the error of the last claim that was started, or nil if that holds.
	result  chan error
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// start abandons any earlier claim. It calls done once the result is there.
func (p *prover) start(c claim, verify verifier, done func()) {
	p.stop()
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	p.result = result
	p.cancel = cancel
	p.running.Go(func() {
		result <- c.prove(ctx, verify)
		done()
	})
}

// stop abandons the claim, if there is one, and does not wait.
func (p *prover) stop() {
	call(p.cancel)
	p.result = nil
	p.cancel = nil
}

func (p *prover) close() {
	p.stop()
	p.running.Wait()
}
