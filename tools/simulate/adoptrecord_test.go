//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"time"
)

// An adoptionRecord holds what the hosts have observed in one run of an adoptionCase.
type adoptionRecord struct {
	attempts []*deviceAttempt
	sessions []*brokerSession
	// anonymous has the lifetimes of the connections that the broker has closed before it had read a CONNECT.
	anonymous []span
	// hellos has the ClientHellos that have reached the broker.
	hellos map[helloRandom]bool
	// installations has the time at which each run of the site's gateway has installed its rules.
	installations []time.Duration
	// stopped is when the hosts have sent their last messages.
	stopped time.Duration
}

// An endReason says why a host has stopped using a connection.
type endReason string

const (
	endedByBye       endReason = "a DISCONNECT"
	endedByTimeout   endReason = "its own timeout"
	endedByNetwork   endReason = "a close, a reset or a refusal"
	endedByTakeover  endReason = "a takeover"
	endedByFirmware  endReason = "its firmware"
	endedByDenial    endReason = "its refusal of the login"
	endedByExit      endReason = "its exit"
	endedByEndOfTest endReason = "the end of the run"
)

// A connectionEnd is what one host knows about the end of a connection.
type connectionEnd struct {
	ended  time.Duration // ended is zero while the host uses the connection.
	reason endReason
	// sawBareFIN is set if a FIN has ended a TLS connection without a close_notify.
	sawBareFIN bool
}

func (e connectionEnd) String() string {
	return fmt.Sprintf("ended at %v by %s", e.ended.Round(ms), e.reason)
}

// birth is the number of the message that a device sends behind its CONNECT, unless it is a sleeper.
const birth = 1<<16 - 2

// A deviceAttempt is one TCP connection of a device.
type deviceAttempt struct {
	connectionEnd
	serial, device int
	from           netip.AddrPort
	began          time.Duration
	conn           *mqttConn // conn is nil until its SYN has been accepted.
	// served is when the device has got its CONNACK, or when a sleeper has done all that it wanted.
	served time.Duration
	// sent and arrived have the times of the messages by their numbers.
	sent, arrived map[int]time.Duration
	sessions      []*brokerSession // There are two if the site has repeated the CONNECT.

	// These describe its TLS. Only the device's goroutine uses version and hasTicket.
	hello     helloRandom
	version   uint16
	hasTicket bool
	// isAnsweredLocally is set if a ping was answered sooner than the link allows, and isInspected if the inspection has
	// got its answers.
	isAnsweredLocally, isInspected bool
	// hasInspectionPong is set once a ping has been answered during the inspection.
	hasInspectionPong bool
}

func (a *deviceAttempt) String() string {
	return fmt.Sprintf("attempt %d of device %d, from %v, served at %v, %v", a.serial, a.device, a.began.Round(ms), a.served.Round(ms), a.connectionEnd)
}

// A brokerSession is a connection whose CONNECT the broker has read.
type brokerSession struct {
	connectionEnd
	attempt   *deviceAttempt
	conn      *mqttConn
	from      netip.AddrPort
	isDirect  bool
	hello     helloRandom
	began     time.Duration
	successor *brokerSession // successor is the session that has taken this one over, or nil.
}

func (s *brokerSession) String() string {
	return fmt.Sprintf("the session on the path %s from %v, %v (%v)", s.path(), s.began.Round(ms), s.connectionEnd, s.attempt)
}

func (s *brokerSession) path() string {
	if s.isDirect {
		return viaDirect
	}
	return viaTunnel
}

func (s *brokerSession) hasWill() bool {
	return s.reason == endedByTimeout || s.reason == endedByNetwork || s.reason == endedByTakeover
}

// firstEnd returns the end of the host that has first stopped using the connection.
func (s *brokerSession) firstEnd() connectionEnd {
	if s.attempt.ended < s.ended {
		return s.attempt.connectionEnd
	}
	return s.connectionEnd
}

func (r *adoptionRecord) attemptsOf(device int) (all []*deviceAttempt) {
	for _, a := range r.attempts {
		if a.device == device {
			all = append(all, a)
		}
	}
	return all
}

func (r *adoptionRecord) sessionsOf(device int) (all []*brokerSession) {
	for _, s := range r.sessions {
		if s.attempt.device == device {
			all = append(all, s)
		}
	}
	return all
}

// willsOf returns the sessions of a device whose will the broker has published.
func (r *adoptionRecord) willsOf(device int) (all []*brokerSession) {
	for _, s := range r.sessionsOf(device) {
		if s.hasWill() {
			all = append(all, s)
		}
	}
	return all
}

// arrivalsOf returns when each message of a device has first arrived, by its number.
func (r *adoptionRecord) arrivalsOf(device int) map[int]time.Duration {
	first := map[int]time.Duration{}
	for _, a := range r.attemptsOf(device) {
		for n, at := range a.arrived {
			if n != birth && (first[n] == 0 || at < first[n]) {
				first[n] = at
			}
		}
	}
	return first
}
