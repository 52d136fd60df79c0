package tunnel

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"time"
)

// maxLoggedCauses is how many different causes are logged during one outage.
const maxLoggedCauses = 16

// viaDNS stands in for the transport when a name lookup fails.
const viaDNS Carrier = 0

// A failureLog records why a peer is unreachable, and logs each cause once per outage. The
// peer's mutex guards it.
type failureLog struct {
	log  *slog.Logger
	peer string

	connected bool
	since     time.Time
	attempts  int
	lastErr   error
	causes    [Plain + 1]error // The last failure of each transport, and of DNS.
	logged    []string
	deferred  Reason // Why the peer last asked this end to come back later.
}

// up records that the peer answers.
func (j *failureLog) up(c Carrier) {
	if !j.connected {
		j.connected = true
		j.since = time.Now()
	}

	j.attempts = 0
	j.logged = nil
	j.causes[c] = nil
	j.deferred = ReasonUnknown
}

// down records that the peer has stopped answering or that its connection has ended.
func (j *failureLog) down(err error) {
	if j.connected {
		j.connected = false
		j.since = time.Now()
		clear(j.causes[:])
	}
	j.lastErr = &PeerError{j.peer, "disconnected", err}
}

// localAddress matches the part of a net.OpError that differs from attempt to attempt.
var localAddress = regexp.MustCompile(`\S+:\d+->`)

// failed records a failed lookup, probe or handshake. If counts is set, it also
// counts a failed attempt.
func (j *failureLog) failed(endpoint string, via Carrier, err error, counts bool) {
	label := "DNS"
	if via != viaDNS {
		label = via.String()
	}
	err = fmt.Errorf("%s: %w", label, err)
	j.causes[via] = err

	if j.connected { // The peer is reachable, so this is no outage. notPreferred may still report the cause.
		return
	}

	if counts {
		j.attempts++
	}
	j.lastErr = &PeerError{j.peer, "dial " + endpoint, errors.Join(j.causes[:]...)}

	cause := localAddress.ReplaceAllString(err.Error(), "")
	if len(j.logged) < maxLoggedCauses && !slices.Contains(j.logged, cause) {
		j.logged = append(j.logged, cause)
		j.log.Warn("cannot reach peer", "peer", j.peer, "endpoint", endpoint, "err", cause, "attempts", j.attempts)
	}
}

// notPreferred says why a connection does not use the first transport, or returns "".
func (j *failureLog) notPreferred(c *connInfo, first Carrier) string {
	switch {
	case c.carrier == first:
		return ""
	case !c.dialed:
		return fmt.Sprintf("the peer connected over %v, not %v; its status says why", c.carrier, first)
	case j.causes[first] != nil:
		return j.causes[first].Error()
	}
	return fmt.Sprintf("%v: %v", first, errNoAnswer)
}
