package relay

import (
	"errors"
	"net/netip"
	"slices"
	"sync"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
)

// A Label says what a relay is for. Its first fields are those of a [carryover.Relay].
type Label struct {
	Owner             carryover.Owner
	From, To          netip.AddrPort
	Listener, Backend string
	// Origin may be nil. [Drain] then does not wait for the relay.
	Origin Origin
}

// A stage is the state of a relay.
//
//	copying --+--> ending   an end has broken, or both have half-closed
//	          '--> frozen   Freeze
type stage uint8

const (
	copying stage = iota
	ending
	frozen
)

// A Relay is two ends that are being spliced. The gateway's next process can continue it, as [carryover.Part] describes.
type Relay struct {
	label              Label
	toClient, toServer *direction

	mu    sync.Mutex // mu guards the fields below, and the outcomes of the directions.
	stage stage
	// clientParts and serverParts are set by Freeze. Release closes released.
	clientParts, serverParts []carryover.Part
	released                 chan struct{}
}

// An outcome says why a direction moves no further bytes.
type outcome uint8

const (
	isMoving outcome = iota
	isParked
	hasClosed
	readFailed
	writeFailed
)

func newRelay(client, server End, memory *budget.Budget) *Relay {
	r := new(Relay)
	r.toClient = newDirection(r, client, server, memory)
	r.toServer = newDirection(r, server, client, memory)
	return r
}

// run copies both directions, and then closes both ends.
func (r *Relay) run() {
	var running sync.WaitGroup
	running.Go(func() { r.toClient.run(r.toServer) })
	r.toServer.run(r.toClient)
	running.Wait()

	r.toServer.src.Close()
	r.toServer.dst.Close()
}

// noteEnd records how a direction has ended. If the relay is frozen, the next process must pass that end on, so the
// caller has to wait until the channel is closed. Otherwise the channel is nil.
func (r *Relay) noteEnd(d *direction, readErr, writeErr error) (released <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case readErr != nil:
		d.outcome = readFailed
	case writeErr != nil:
		d.outcome = writeFailed
	default:
		d.outcome = hasClosed
	}

	isHalfOpen := d.outcome == hasClosed && r.toClient.outcome != r.toServer.outcome
	if r.stage == copying && !isHalfOpen {
		r.stage = ending
	}
	return r.released
}

// Addrs returns the client's address and the one that it has dialled. They are not valid for [carryover.Hosts].
func (r *Relay) Addrs() (client, server netip.AddrPort) { return r.label.From, r.label.To }

// Bases returns the lowest parts of the two ends, or nil if the relay cannot be saved at present.
func (r *Relay) Bases() []carryover.Part {
	client, server := r.partsOfEnds()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stage == frozen {
		return []carryover.Part{r.clientParts[0], r.serverParts[0]}
	}
	if r.stage == ending || client == nil || server == nil {
		return nil
	}
	return []carryover.Part{client[0], server[0]}
}

// partsOfEnds must be called without mu, because an end may hold its own lock while it reports that it has parked.
func (r *Relay) partsOfEnds() (client, server []carryover.Part) {
	return carryover.PartsOf(r.toServer.src), carryover.PartsOf(r.toServer.dst)
}

// Freeze begins to bring the relay to rest, and reports false if it cannot be saved. Otherwise Release must follow.
func (r *Relay) Freeze() bool {
	client, server := r.partsOfEnds()

	r.mu.Lock()
	canSave := r.stage == copying && client != nil && server != nil
	if canSave {
		r.stage = frozen
		r.clientParts = client
		r.serverParts = server
		r.released = make(chan struct{})
	}
	r.mu.Unlock()

	if canSave {
		r.freezeSource(r.toServer, client)
		r.freezeSource(r.toClient, server)
	}
	return canSave
}

func (r *Relay) freezeSource(d *direction, parts []carryover.Part) {
	parked := func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		d.outcome = max(d.outcome, isParked)
	}
	for _, p := range parts {
		p.Freeze(parked)
	}
}

// IsAtRest reports whether a frozen relay holds no bytes above its bases, and has lost none.
func (r *Relay) IsAtRest() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	rests := func(d *direction) bool { return d.outcome != isMoving && d.outcome != writeFailed }
	return rests(r.toClient) && rests(r.toServer)
}

// Save returns the state of a relay that is at rest. Its stacks must be frozen too. After an error, the state makes the
// next process reset both hosts.
func (r *Relay) Save() (carryover.Relay, error) {
	l := r.label
	saved := carryover.Relay{Owner: l.Owner, From: l.From, To: l.To, Listener: l.Listener, Backend: l.Backend}

	r.mu.Lock()
	saved.Client.IsBroken = r.toServer.outcome == readFailed
	saved.Server.IsBroken = r.toClient.outcome == readFailed
	r.mu.Unlock()

	err := errors.Join(
		saveParts(r.clientParts, carryover.Slot{Relay: &saved, Own: &saved.Client, Other: &saved.Server}),
		saveParts(r.serverParts, carryover.Slot{Relay: &saved, Own: &saved.Server, Other: &saved.Client}),
	)
	if err != nil {
		saved.Client = brokenBase(&saved.Client)
		saved.Server = brokenBase(&saved.Server)
	}
	return saved, err
}

func saveParts(parts []carryover.Part, to carryover.Slot) (err error) {
	for _, p := range slices.Backward(parts) {
		err = errors.Join(err, p.Save(to))
	}
	return err
}

func brokenBase(e *carryover.End) carryover.End {
	return carryover.End{TCP: e.TCP, Socket: e.Socket, Stream: e.Stream, IsBroken: true}
}

// Release resets both ends of a frozen relay in the background, so that it ends. If the relay has been saved, its hosts
// do not notice that: a frozen stack sends nothing, and the state keeps a socket open.
func (r *Relay) Release() {
	close(r.released)
	go r.toServer.reset()
}
