package restart

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/routing/peers"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

const (
	// handshakeTimeout is how long the connections that cannot be saved may take to become established, or to end.
	handshakeTimeout = 3 * time.Second
	// restTimeout limits each wait for the gateway's own goroutines, which normally takes a moment.
	restTimeout = 3 * time.Second
	// lateDrainTimeout limits the delivery for the connections that have broken since the survey. All others are frozen then.
	lateDrainTimeout = 15 * time.Second

	// A wait looks at all connections, so its interval doubles between these bounds.
	minPoll, maxPoll = time.Millisecond, 200 * time.Millisecond
)

// A Departure is the old process's side of a restart. Its methods must be called once each, in their order here.
type Departure struct {
	*Gateway
	// isMoving reports whether a client's site moves to another hub.
	isMoving func(client netip.Addr) bool

	// kept has the bases of the relays that can be saved. lost has the other connections of the stacks that lie behind
	// split mode.
	kept map[carryover.Part]bool
	lost map[[2]netip.AddrPort]bool

	frozen []*netstack.Relay
	closed int // closed counts the relays that could not be frozen.
}

// Depart returns once the handshakes have ended. It keeps no connection of a client for which isMoving reports true.
func Depart(g *Gateway, isMoving func(client netip.Addr) bool) *Departure {
	d := &Departure{Gateway: g, isMoving: isMoving}
	poll(handshakeTimeout, d.survey)
	return d
}

// survey finds out which connections can be saved, and reports whether all can.
func (d *Departure) survey() (keepsAll bool) {
	d.kept = make(map[carryover.Part]bool)
	for _, r := range d.relays() {
		if !d.needsKeyLog(r) {
			d.keep(r.Bases())
		}
	}

	keepsAll = true
	d.lost = make(map[[2]netip.AddrPort]bool)
	for _, s := range d.stacks() {
		for _, addrs := range s.Others(d.kept) {
			d.lost[addrs] = d.lost[addrs] || s == d.Local
			keepsAll = false
		}
	}
	lacksSome := func(p *peers.Peer) bool { return !p.Split.KeepsAll(d.kept) }
	return keepsAll && !slices.ContainsFunc(d.Peers.All(), lacksSome)
}

func (d *Departure) keep(bases []carryover.Part) {
	for _, base := range bases {
		d.kept[base] = true
	}
}

// Settle sends a peer's held messages, and closes its connections that cannot be saved. It may be called for several
// peers at once.
func (d *Departure) Settle(p *peers.Peer) { p.Split.Settle(d.kept, d.lost) }

// Freeze brings the relays to rest, and resets the connections that cannot be saved.
func (d *Departure) Freeze() {
	surveyed := d.kept
	d.kept = make(map[carryover.Part]bool)
	for _, r := range d.relays() {
		client, _ := r.Addrs()
		mustEnd := d.isMoving(client.Addr()) || d.needsKeyLog(r)
		if mustEnd || !r.Freeze() {
			d.closed++
			continue
		}
		d.frozen = append(d.frozen, r)
	}

	isBusy := func(r *netstack.Relay) bool { return !r.IsAtRest() }
	poll(restTimeout, func() bool { return !slices.ContainsFunc(d.frozen, isBusy) })
	d.frozen = slices.DeleteFunc(d.frozen, func(r *netstack.Relay) bool {
		if isBusy(r) {
			d.closed++
			r.Release()
			return true
		}
		d.keep(r.Bases())
		return false
	})
	d.drainLate(surveyed)

	d.resetOthers()
	for _, p := range d.Peers.All() {
		p.Split.Freeze()
	}
}

// drainLate delivers the last bytes of the connections that could be saved at the survey, but were not frozen. A client
// that has closed behind a backlog breaks its connection with the reset that answers its server's next message.
func (d *Departure) drainLate(surveyed map[carryover.Part]bool) {
	maps.DeleteFunc(surveyed, func(base carryover.Part, _ bool) bool { return d.kept[base] })
	if len(surveyed) == 0 {
		return
	}

	var draining sync.WaitGroup
	for _, p := range d.Peers.All() {
		draining.Go(func() { p.Split.DrainOnly(surveyed, lateDrainTimeout) })
	}
	draining.Wait()
}

// Silence freezes the stacks, and waits until the gateway has taken their last packets.
func (d *Departure) Silence() {
	stacks := d.stacks()
	for _, s := range stacks {
		s.Freeze()
	}
	poll(restTimeout, func() bool { return !slices.ContainsFunc(stacks, (*netstack.Stack).HasQueued) })
}

// Save adds the relays and the sessions to a state.
func (d *Departure) Save(state *carryover.State) {
	state.Relays = make([]carryover.Relay, len(d.frozen))
	for i, r := range d.frozen {
		saved := &state.Relays[i]
		var err error
		if *saved, err = r.Save(); err != nil {
			d.Log.Warn("cannot save a connection, so the next process resets it", "client", saved.From, "err", err)
		}
		if client := saved.Client.TCP; client != nil { // A [[tls]] table may have given its stream another server.
			saved.From = client.Remote
			saved.To = client.Local
		}
	}

	state.Logins = make(map[string][]carryover.Login)
	deadline := time.Now().Add(restTimeout)
	for _, p := range d.Peers.Sorted() {
		if session := p.Split.Save(deadline); session != nil {
			state.Peers = append(state.Peers, *session)
		}
		state.Grants = append(state.Grants, p.Adopted.Save(p.Name)...)
		if logins := p.Logins.Save(p.Clock.Now()); logins != nil {
			state.Logins[p.Name] = logins
		}
	}
	state.Tables = d.TLS.Digests()

	if d.closed > 0 {
		d.Log.Warn("resetting connections that cannot be left to the next process", "connections", d.closed)
	}
}

// Release ends the frozen relays. The gateway's ports must be closed, because their parts may react with resets.
func (d *Departure) Release() {
	for _, r := range d.frozen {
		r.Release()
	}
}

// poll waits until done reports true, or the timeout has passed.
func poll(timeout time.Duration, done func() bool) {
	deadline := time.Now().Add(timeout)
	for pause := minPoll; !done() && time.Now().Before(deadline); pause = min(2*pause, maxPoll) {
		time.Sleep(pause)
	}
}
