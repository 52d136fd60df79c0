package tunnel

import (
	"cmp"
	"context"
	"net"
	"time"

	"golang.org/x/net/ipv4"
)

// How long a path keeps a silent flow, its binding lifetime, is tried from a second socket
// (RFC 5780 section 4.6), so that the connection is never without a way. Addresses would not
// tell: a firewall has state without changing any.

const (
	// warmTime is the age at which a new flow is given one more packet. Linux takes one that
	// ends within 2 s for a lookup, and forgets it after 30 s in place of 120.
	warmTime = 2500 * time.Millisecond
	// answerTime is how late the answer to a signal may be: three round trips by satellite.
	answerTime = 2 * time.Second
	// finestStep is the smallest fraction by which the interval grows, as its denominator.
	finestStep = 8
	// restLivenesses is the pause between rounds, in times of liveness. Probes then cost a
	// quarter of what the questions do.
	restLivenesses = 4
)

// learn fits the interval to the path until ctx ends, in rounds that begin when a keepalive
// is needed. Each proves the present interval, since a NAT may shorten its timeout and give
// a forgotten flow its old port, which nothing else would show. Then it tries longer ones
// until one fails: twice as long, in later rounds by a half, a quarter, an eighth.
func (e *keeper) learn(ctx context.Context) {
	for step := time.Duration(1); ; {
		select {
		case <-e.idle:
		case <-ctx.Done():
			return
		}
		before := e.interval()
		told := e.round(ctx, step)
		switch {
		case e.interval() < before:
			step = 1 // the probe may only have been lost
			continue
		case told:
			step = min(2*step, finestStep)
		}
		sleep(ctx, restLivenesses*e.cfg.liveness(), nil)
	}
}

// round is one of learn. It reports false where probes do not pass at all.
func (e *keeper) round(ctx context.Context, step time.Duration) bool {
	to := e.socket.to
	udp, err := e.peer.listenUDP(to)
	if err != nil {
		return false
	}
	defer udp.Close()
	lasts := func(silence time.Duration) bool {
		// With a margin for timers and delays.
		p := probe{e.conn.probeToken, silence + silence/16}
		return exchange(ctx, udp, to, p.append(nil, signalProbe), p.append(nil, signalEcho), p.delay+answerTime) == nil
	}
	if !lasts(warmTime) {
		return false
	}
	interval := e.interval()
	if !lasts(interval) {
		if ctx.Err() == nil {
			e.setInterval(e.cfg.shorter(interval))
		}
		return true
	}
	for interval < e.cfg.liveness() {
		if interval = min(interval+interval/step, e.cfg.liveness()); !lasts(interval) {
			break
		}
		e.setInterval(interval)
	}
	return true
}

// exchange sends a signal from a socket that nobody else reads, and fails unless the
// answer comes in time. Where ctx ends meanwhile the socket is closed.
func exchange(ctx context.Context, udp UDPConn, to *net.UDPAddr, signal, answer []byte, within time.Duration) error {
	defer context.AfterFunc(ctx, func() { udp.Close() })()
	udp.SetReadDeadline(time.Now().Add(within))
	defer udp.SetReadDeadline(time.Time{})
	_, _, err := udp.WriteMsgUDP(signal, nil, to)
	for m := ([]ipv4.Message{{Buffers: [][]byte{make([]byte, len(answer)+1)}}}); err == nil; {
		if _, err = udp.ReadBatch(m, 0); err == nil && isFrom(&m[0], to, answer) {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), err)
}
