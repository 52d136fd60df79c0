package pathrace

import (
	"maps"
	"net/netip"
	"time"

	"sheaf/engine/internal/greeting"
)

const (
	// After a failure, new connections prefer the direct path. The time doubles with each further failure.
	minAvoidance, maxAvoidance = time.Minute, 15 * time.Minute
	// returnDelay is how long the tunnel must have been without a failure before a direct connection is reset, and
	// minUptime how long it must have been up.
	returnDelay, minUptime = 3 * time.Minute, 30 * time.Second
	// A device that is back on the direct path within relapseTime of such a reset is left alone for minHold.
	relapseTime, minHold = 30 * time.Minute, time.Hour
	// Each failed return multiplies the next wait by backoffFactor, up to maxHold.
	backoffFactor, maxHold = 4, 24 * time.Hour
	// serverDownTime is how long after a failure on both paths the server may still be starting.
	serverDownTime = 5 * time.Minute
	// maxAnswerTime bounds what a slow server adds to the tunnel's head start.
	maxAnswerTime = 20 * time.Second
	// countTime is how long a device without a connection still counts as being on the direct path.
	countTime = 15 * time.Minute
	// leftoverTime is how long a tunnel that is down keeps the bytes of its streams.
	leftoverTime = 15 * time.Minute
	// maxDevices bounds the devices that are remembered. At the bound, those without a running time are forgotten,
	// and a further one is not remembered.
	maxDevices = 4096
)

// A Cause says why a connection has not used the tunnel.
type Cause uint8

// These are the causes.
const (
	CauseNone        Cause = iota
	CauseOutage            // The tunnel was down.
	CauseSilent            // The server has not answered through the tunnel.
	CauseRefused           // The server or the hub has refused the connection.
	CauseUnreachable       // The hub has no route to the server.
	CauseClosed            // The server has accepted the connection, and closed it without a byte.
	CauseFull              // The site has no memory for the tunnel's leg.
)

var causeTexts = [...]string{
	CauseOutage:      "the tunnel was down",
	CauseSilent:      "connections through the tunnel get no answer",
	CauseRefused:     "connections through the tunnel are refused",
	CauseUnreachable: "connections through the tunnel cannot reach it",
	CauseClosed:      "connections through the tunnel are closed without an answer",
	CauseFull:        "the site has no memory for more connections through the tunnel",
}

// String returns a clause that can follow "because".
func (c Cause) String() string { return causeTexts[c] }

// A device holds what is remembered about one client address.
type device struct {
	// lost is why its last attempt has failed, if its next one is to prefer the direct path, and lostAt is when.
	lost   Cause
	lostAt time.Duration
	// Its connections prefer the direct path until avoidUntil, and are not reset until heldUntil.
	avoidUntil, heldUntil time.Duration
	// hold is the length of its last such time.
	hold time.Duration
	// returnedAt is when its direct connection was reset, until it has landed on that path again.
	returnedAt time.Duration
	// directAt is when it last had a direct connection, unless it has used the tunnel since.
	directAt time.Duration
	// landedAt is when it last made one.
	landedAt time.Duration
	leftover leftover
}

// A leftover stands for the last bytes that a device has left in the tunnel. Its zero value stands for none.
type leftover struct {
	// began is when their connection began, and at when it was reset.
	began, at time.Duration
}

func (d *device) isIdle(now time.Duration) bool {
	isRecent := func(t, lifetime time.Duration) bool { return t != 0 && now-t < lifetime }
	hasRecentEvent := isRecent(d.returnedAt, relapseTime) || isRecent(d.directAt, countTime) || isRecent(d.leftover.at, leftoverTime)
	return d.lost == CauseNone && now >= d.heldUntil && !hasRecentEvent
}

func (d *device) leaveAlone(now time.Duration) {
	d.hold = min(max(backoffFactor*d.hold, minHold), maxHold)
	d.heldUntil, d.returnedAt = now+d.hold, 0
}

// A history holds what the connections to one server have shown. All times must be positive.
type history struct {
	// down is the tunnel's state, and since when that last changed. announced is set if the hub has announced its stop.
	down, announced bool
	since           time.Duration
	// isBypassed is set once the direct path has been shown to work during the current outage.
	isBypassed bool
	// firstLossAt is when the current outage first cost a client an attempt, or zero.
	firstLossAt time.Duration

	// cause and failedAt describe the last failure that the direct path did not share.
	cause    Cause
	failedAt time.Duration
	// failedSince is when the last connection began that a running tunnel has failed, or zero if that is not known.
	failedSince time.Duration
	// failures counts those other than outages since the server last answered through the tunnel.
	failures   int
	avoidUntil time.Duration
	// While there are failures, one device at a time tries to return. trialWait is the last pause before nextTrial.
	nextTrial, trialWait time.Duration
	// hurriedAt is when the devices were asked to return at once. It is zero again after the next failure.
	hurriedAt time.Duration

	serverDownAt time.Duration
	answerTime   time.Duration
	// expectsHello is set if the last client that the tunnel has served began with a greeting.Hello.
	expectsHello bool

	devices map[netip.Addr]*device
}

// observe follows the state of the tunnel.
func (h *history) observe(now time.Duration, link Link) {
	h.announced = link.Down && link.Shutdown
	if link.Down == h.down {
		return
	}
	h.down, h.since, h.firstLossAt = link.Down, now, 0
	if link.Down {
		explainsSilence := h.cause == CauseSilent && h.failures == 1 && now-h.failedAt < raceTime && link.Heard <= h.failedSince
		if explainsSilence {
			h.cause, h.failures, h.avoidUntil, h.isBypassed = CauseOutage, 0, 0, true
		}
		return
	}
	if h.isBypassed {
		h.failedAt, h.isBypassed = now, false
	}
	for _, d := range h.devices {
		if d.lost == CauseOutage || d.lost == CauseSilent {
			d.lost = CauseNone
		}
	}
}

func (h *history) conditions(link Link) conditions {
	c := conditions{down: h.down, heard: link.Heard, rtt: link.RTT, answerTime: h.answerTime}
	if !h.down {
		c.upSince = h.since
	}
	if h.announced {
		c.backBy = h.since + restartTime
	}
	return c
}

// device returns the record of a client. At the bound, that may be one that is not kept.
func (h *history) device(now time.Duration, client netip.Addr) *device {
	if d := h.devices[client]; d != nil {
		return d
	}
	if h.devices == nil {
		h.devices = map[netip.Addr]*device{}
	}
	if len(h.devices) == maxDevices {
		maps.DeleteFunc(h.devices, func(_ netip.Addr, d *device) bool { return d.isIdle(now) })
	}
	d := new(device)
	if len(h.devices) < maxDevices {
		h.devices[client] = d
	}
	return d
}

// avoidsTunnel reports whether the new connections of all devices prefer the direct path.
func (h *history) avoidsTunnel(now time.Duration) bool { return h.isBypassed || now < h.avoidUntil }

// begin returns the race for a client's new connection. If that prefers the direct path because the client's last
// attempt has failed, lost is the cause.
func (h *history) begin(now time.Duration, client netip.Addr) (r race, lost Cause) {
	r = race{began: now, prefersDirect: h.avoidsTunnel(now), mayRetry: h.serverDownAt != 0 && now-h.serverDownAt < serverDownTime}
	if d := h.devices[client]; d != nil {
		lost, d.lost = d.lost, CauseNone
		r.prefersDirect = r.prefersDirect || lost != CauseNone || now < d.avoidUntil
	}
	return r, lost
}

// An answer describes a connection whose server has sent its first bytes.
type answer struct {
	client   netip.Addr
	greeting greeting.Kind
	// began is when the client has sent its SYN, and took how long the server has needed.
	began, took time.Duration
	// cause is why the tunnel has failed this client. It is CauseNone if the tunnel was not tried, or has worked.
	cause Cause
	// wasLost is set if that failure has cost the client an earlier connection.
	wasLost bool
}

func (h *history) answeredInTunnel(a answer) {
	h.failures, h.avoidUntil, h.nextTrial, h.trialWait, h.serverDownAt = 0, 0, 0, 0, 0
	h.answerTime, h.expectsHello = min(h.answerTime, a.took), a.greeting == greeting.Hello
	if d := h.devices[a.client]; d != nil {
		d.directAt = 0
		if a.began >= d.leftover.at { // The tunnel has carried later bytes.
			d.leftover = leftover{}
		}
	}
}

// landed records that a client's connection has taken the direct path. The cause is that of an [answer].
func (h *history) landed(now time.Duration, client netip.Addr, cause Cause) {
	d := h.device(now, client)
	d.directAt, d.landedAt = now, now
	if d.returnedAt != 0 && now-d.returnedAt < relapseTime {
		d.leaveAlone(now)
	}
	if cause != CauseNone && h.failures == 0 {
		h.cause = h.explain(cause)
	}
}

// hasLandedSince reports whether a client has connected directly since the given time.
func (h *history) hasLandedSince(client netip.Addr, since time.Duration) bool {
	d := h.devices[client]
	return d != nil && d.landedAt >= since
}

// leave records that a client has left bytes in the tunnel, on a connection that began at the given time.
func (h *history) leave(now time.Duration, client netip.Addr, began time.Duration) {
	h.device(now, client).leftover = leftover{began: began, at: now}
}

// takeStale returns the clients that have connected directly after the bytes that they have left in the tunnel, and
// forgets those bytes.
func (h *history) takeStale() (clients []netip.Addr) {
	for client, d := range h.devices {
		if d.leftover.at != 0 && d.landedAt >= d.leftover.began {
			d.leftover = leftover{}
			clients = append(clients, client)
		}
	}
	return clients
}

// explain returns the cause of a failure, which is the outage if there is one and the server has said nothing.
func (h *history) explain(cause Cause) Cause {
	if h.down && cause == CauseSilent {
		return CauseOutage
	}
	return cause
}

// answeredDirectly draws the conclusions from a failure of the tunnel that the direct path has not shared.
func (h *history) answeredDirectly(now time.Duration, a answer) {
	h.serverDownAt, h.answerTime = 0, min(a.took, maxAnswerTime)
	isSlowOnBothPaths := a.cause == CauseSilent && a.took >= headStart
	switch cause := h.explain(a.cause); {
	case cause == CauseOutage && h.down && a.wasLost && now < h.firstLossAt+grace+recoveryGrace:
		// The client has not given the tunnel a grace period, and the link may have returned only just before.
		h.lose(now, a.client, cause)
	case cause == CauseOutage && h.down:
		h.bypass(now)
	case cause == CauseNone, cause == CauseOutage, isSlowOnBothPaths:
	default:
		h.fail(now, a)
		if d := h.device(now, a.client); a.wasLost && now >= d.avoidUntil {
			d.leaveAlone(now)
			d.avoidUntil = d.heldUntil
		}
	}
}

// bypass records that the direct path works while the tunnel is down.
func (h *history) bypass(now time.Duration) {
	h.isBypassed, h.hurriedAt, h.failedAt = true, 0, now
	if h.failures == 0 {
		h.cause = CauseOutage
	}
}

// fail records a failure of a tunnel that is up. Those of connections that began before the tunnel was to be tried
// again count as one.
func (h *history) fail(now time.Duration, a answer) {
	if h.failures == 0 || a.began >= h.avoidUntil {
		h.failures++
	}
	h.failedSince = a.began
	if a.wasLost {
		h.failedSince = 0
	}
	avoidance := minAvoidance
	for i := 1; i < h.failures && avoidance < maxAvoidance; i++ {
		avoidance *= 2
	}
	h.cause, h.failedAt, h.avoidUntil, h.hurriedAt = a.cause, now, now+min(avoidance, maxAvoidance), 0
}

// lose makes a client's next attempt prefer the direct path.
func (h *history) lose(now time.Duration, client netip.Addr, cause Cause) {
	d := h.device(now, client)
	d.lost, d.lostAt = h.explain(cause), now
	if h.down && h.firstLossAt == 0 {
		h.firstLossAt = now
	}
}

// failedOnBothPaths records that the server is down. The tunnel is then not to blame for the connections that the
// server has just closed or refused.
func (h *history) failedOnBothPaths(now time.Duration) {
	h.serverDownAt = now
	for _, d := range h.devices {
		isServersDoing := d.lost == CauseClosed || d.lost == CauseRefused
		if isServersDoing && now-d.lostAt < raceTime {
			d.lost = CauseNone
		}
	}
}

// returnTime returns when a client's direct connection, which was made at landedAt, may be reset.
func (h *history) returnTime(client netip.Addr, landedAt time.Duration) time.Duration {
	switch {
	case h.down:
		return never
	case landedAt <= h.hurriedAt:
		return h.hurriedAt
	}
	at := max(max(h.failedAt, landedAt)+returnDelay, h.since+minUptime, h.avoidUntil, h.nextTrial)
	if d := h.devices[client]; d != nil {
		at = max(at, d.heldUntil)
	}
	return at
}

// returned records that a client's direct connection has been reset. If the server has not answered through the
// tunnel since its failure, the other clients wait until it does, or for the next trial.
func (h *history) returned(now time.Duration, client netip.Addr) {
	d := h.device(now, client)
	d.lost, d.directAt, d.returnedAt = CauseNone, 0, now
	if h.failures > 0 {
		h.trialWait = min(backoffFactor*max(h.trialWait, returnDelay), maxHold)
		h.nextTrial = now + h.trialWait
	}
}

// hurry forgets all failures, so that the devices return at once.
func (h *history) hurry(now time.Duration) {
	h.failures, h.avoidUntil, h.nextTrial, h.trialWait, h.hurriedAt = 0, 0, 0, 0, now
	for _, d := range h.devices {
		*d = device{directAt: d.directAt, landedAt: d.landedAt, leftover: d.leftover}
	}
}
