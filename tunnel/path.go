package tunnel

import "sheaf/tunnel/internal/estimate"

// Path is a snapshot of the round trip, rate and loss on the path to a peer.
type Path = estimate.Path

// State is the state of the link to a peer.
type State string

// The states of a link.
const (
	StateDown       State = "down"       // There is no connection.
	StateConnecting State = "connecting" // A handshake is in progress.
	StateUp         State = "up"         // The peer answers.
	StateSilent     State = "silent"     // The connection is kept, but the peer does not answer.
	StateRefused    State = "refused"    // The last handshake was refused.
)

// Path returns the current estimates for the lane's connection.
func (l *Lane) Path() Path {
	if l.conn == nil {
		rtt := l.RTT()
		return Path{RTT: rtt, MinRTT: rtt, LatestRTT: rtt, RTTVar: rtt / 2}
	}
	t := traceOf(l.conn.Conn)
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	return t.estimator.Path()
}

// PathChanged receives a token when an acknowledgement arrives or Path.Silent changes.
func (l *Lane) PathChanged() <-chan struct{} {
	if l.conn == nil {
		return nil
	}
	return traceOf(l.conn.Conn).changed[l.class]
}

// Path returns the current estimates for the path to the peer.
func (p *Peer) Path() Path {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.lanes[ClassMessages]; l != nil {
		return l.Path()
	}
	return Path{}
}

// Wake reports that hosts have traffic for a peer that is silent or down.
func (p *Peer) Wake() { p.networkChanged() }
