package tunnel

import (
	"context"
	"sync"
	"time"
)

const (
	// DefaultKeepAlive is below the 30 s after which many NATs forget a flow of UDP.
	DefaultKeepAlive = 25 * time.Second
	// idleTimeout is QUIC's, which sees only its own packets and so must not be the one to
	// judge. quic-go sends a PING after half of the lower of the two ends' timeouts.
	idleTimeout = 24 * time.Hour
	// nudgeEvery is how often a nudge is repeated, and heeded at most.
	nudgeEvery = time.Second
)

// liveness returns how long the end that dialed hears nothing before it asks, which is
// also the longest interval between keepalives: there the question takes their place.
func (c *Config) liveness() time.Duration { return 8 * c.KeepAlive }

// shorter returns the interval to go on with when one has proved too long.
func (c *Config) shorter(interval time.Duration) time.Duration {
	return max(min(interval/2, c.KeepAlive), c.KeepAlive/4)
}

// A keeper keeps the way open to the end that dialed a QUIC connection. NATs and firewalls
// forget a flow in which nothing goes out (RFC 4787 section 4.3), so after an interval
// without a packet it sends a keepalive. It learns how long that may be: see learn.
type keeper struct {
	cfg    *Config
	peer   *Peer // has the interval
	conn   *quicConn
	socket *signalSocket
	idle   chan struct{} // a keepalive was needed
	learnt chan struct{} // the interval has changed; capacity 1
}

func newKeeper(p *Peer, k *quicConn, s *signalSocket) *keeper {
	return &keeper{&p.t.cfg, p, k, s, make(chan struct{}), make(chan struct{}, 1)}
}

func (e *keeper) interval() time.Duration { return time.Duration(e.peer.keepAlive.Load()) }

func (e *keeper) setInterval(d time.Duration) {
	if e.peer.keepAlive.Swap(int64(d)) != int64(d) {
		e.cfg.Logger.Debug("keepalive", "peer", e.peer.name, "interval", d)
		notify(e.learnt)
	}
}

// notify puts a token into c if it takes one.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run returns when the connection is over. Each round is for one path.
func (e *keeper) run() {
	for conn := e.conn.Context(); conn.Err() == nil; {
		// That one path allows more says nothing of the next; less is safe on any.
		e.setInterval(min(e.interval(), e.cfg.KeepAlive))
		path, cancel := context.WithCancel(conn)
		var beside sync.WaitGroup
		beside.Go(func() { e.conn.settleMTU(path) })
		beside.Go(func() { e.learn(path) })
		expired := e.keep(path)
		cancel()
		beside.Wait()
		if expired {
			e.setInterval(e.cfg.shorter(e.interval()))
		}
		// A packet of QUIC moves the connection to this address, or brings word of its end.
		e.conn.pulse.ask()
		sleep(conn, nudgeEvery, nil)
		select {
		case <-e.socket.nudged: // for what was sent before the question
		default:
		}
	}
}

// keep sends keepalives until ctx ends or a nudge comes, and reports whether that was the
// answer to one: then the NAT may have forgotten the flow.
func (e *keeper) keep(ctx context.Context) (expired bool) {
	var last time.Time
	warm := time.After(warmTime)
	for {
		interval := e.interval()
		wait := interval - e.socket.silence()
		if wait <= 0 {
			if last, wait = time.Now(), interval; interval < e.cfg.liveness() {
				e.socket.keepalive()
			} else {
				e.conn.pulse.ask()
			}
			notify(e.idle)
		}
		select {
		case <-time.After(wait):
		case <-warm:
			e.socket.keepalive()
		case <-e.learnt:
		case <-e.socket.nudged:
			return time.Since(last) < answerTime
		case <-ctx.Done():
			return false
		}
	}
}

// NetworkChanged tells that the host's addresses or routes may have changed. Peers to which
// packets now have another source address are asked for a sign of life: that moves a QUIC
// connection which this end dialed, and ends any other that is dead. Otherwise nothing is sent.
func (t *Tunnel) NetworkChanged() {
	for _, p := range t.roster.Load().peers {
		p.networkChanged()
	}
}

func (p *Peer) networkChanged() {
	s := p.Status()
	if s.Remote == nil {
		return
	}
	source := p.t.cfg.Network.Source(s.Remote)
	p.mu.Lock()
	defer p.mu.Unlock()
	if source == p.source {
		return
	}
	if p.source = source; !source.IsValid() {
		return // between two addresses
	}
	if p.conn != nil && p.conn.dialed {
		notify(p.conn.keeper.socket.nudged)
	} else if p.conn != nil {
		p.conn.pulse.sends() // it asks when nothing comes
	}
	for _, l := range p.lanes {
		if l != nil && l.conn == nil && l.pulse != nil {
			l.pulse.ask()
		}
	}
}
