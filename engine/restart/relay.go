package restart

import (
	"cmp"
	"errors"

	"sheaf/engine/routing/peers"
	"sheaf/engine/split"
	"sheaf/engine/split/hosttcp"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// A relay is a saved one whose ends have been rebuilt.
type relay struct {
	*netstack.Resumed
	// leg is the base that is a stream of split mode, and peer is its peer. Both are nil without one.
	leg  *split.Leg
	peer *peers.Peer
	// host is the other base, as that stream follows it. It may be nil.
	host hosttcp.Conn
}

var (
	errNoStack  = errors.New("no table serves the connection any more")
	errNoStream = errors.New("its stream has not been saved, or there is no memory for it")
)

// rebuild returns a relay that can at least be declined, even after an error.
func (a *arrival) rebuild(saved *carryover.Relay) (*relay, error) {
	r := &relay{Resumed: &netstack.Resumed{Saved: saved}}
	clientStack, serverStack := a.stacksOf(saved)

	var errClient, errServer error
	r.Client, errClient = a.rebuildEnd(r, &saved.Client, clientStack)
	r.Server, errServer = a.rebuildEnd(r, &saved.Server, serverStack)
	if err := cmp.Or(errClient, errServer); err != nil {
		return r, err
	}

	hostEnd := r.Client
	if saved.Client.Stream != nil {
		hostEnd = r.Server
	}
	if r.leg != nil && r.host != nil {
		r.leg.Attach(owingHost{r.host, hostEnd})
	}
	return r, nil
}

// A stackSource opens a stack, unless it is open.
type stackSource func() (*netstack.Stack, error)

// stacksOf returns the stacks that have the two ends of a relay, or that account for the memory of its sockets.
func (a *arrival) stacksOf(saved *carryover.Relay) (client, server stackSource) {
	switch {
	case saved.Owner == carryover.Adoption && saved.Server.TCP != nil: // The hub has dialled from the device's address.
		return a.Adoption.OpenStack, a.hostsStack
	case saved.Owner == carryover.Adoption:
		return a.Adoption.OpenStack, a.Adoption.OpenStack
	case saved.Owner != carryover.Hosts:
		return a.localStack, a.localStack
	case saved.Server.TCP != nil && saved.Client.Stream == nil: // The site has dialled an adopted server in packet mode.
		return a.hostsStack, a.packetsStack
	}
	return a.hostsStack, a.hostsStack
}

func (a *arrival) hostsStack() (*netstack.Stack, error) {
	if err := a.Hosts.Start(); err != nil {
		return nil, err
	}
	return a.Hosts.Stack(), nil
}

func (a *arrival) localStack() (*netstack.Stack, error) {
	if a.Local == nil {
		return nil, errNoStack
	}
	return a.Local, nil
}

func (a *arrival) packetsStack() (*netstack.Stack, error) {
	if a.Site == nil {
		return nil, errNoStack
	}
	return a.Site.Packets.OpenStack()
}

func (a *arrival) rebuildEnd(r *relay, saved *carryover.End, open stackSource) (netstack.ResumedEnd, error) {
	base, errBase := a.rebuildBase(r, saved, open)
	end, err := netstack.ResumeEnd(base, saved)
	return end, cmp.Or(errBase, err)
}

// rebuildBase returns nil for a connection that has ended, and after an error.
func (a *arrival) rebuildBase(r *relay, saved *carryover.End, open stackSource) (netstack.Stream, error) {
	if saved.Stream != nil {
		return a.takeStream(r, saved.Stream)
	}

	stack, err := open()
	switch {
	case err != nil:
		return nil, err
	case saved.TCP != nil:
		stack.Freeze()
		base, err := hosttcp.AsStream(stack.Restore(saved.TCP))
		if err != nil {
			return nil, err
		}
		r.host = base
		return base, nil
	case saved.Socket == nil:
		return nil, nil
	}

	conn, err := a.Network.FileConn(saved.Socket.File)
	if err != nil {
		return nil, err
	}
	_ = saved.Socket.File.Close() // A copy of each descriptor could exceed the limit of the process.
	r.host, conn = hosttcp.Follow(conn)
	return stack.StreamOf(netstack.NewSocket(conn)), nil
}

// takeStream removes a stream from those of its session, and makes it the relay's.
func (a *arrival) takeStream(r *relay, ref *carryover.StreamRef) (netstack.Stream, error) {
	s := a.sessions[ref.Peer]
	switch {
	case s != nil && s.err != nil:
		return nil, s.err
	case s == nil, r.leg != nil, ref.Index < 0, ref.Index >= len(s.legs), s.legs[ref.Index] == nil:
		return nil, errNoStream
	}

	r.peer = s.peer
	r.leg = s.legs[ref.Index]
	s.legs[ref.Index] = nil
	return *r.leg, nil
}

// An owingHost is a host's connection that also counts the saved bytes which it has yet to be given. Its stream would
// otherwise take them for delivered.
type owingHost struct {
	hosttcp.Conn
	end netstack.ResumedEnd
}

// Unacknowledged implements [hosttcp.State]. Bytes that move on meanwhile count twice, instead of not at all.
func (h owingHost) Unacknowledged() int { return h.end.Owed() + h.Conn.Unacknowledged() }
