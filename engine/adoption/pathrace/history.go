package pathrace

import (
	"cmp"
	"maps"
	"net/netip"
	"time"

	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
)

const (
	// minUptime is how long the tunnel must have been up before a direct connection is reset.
	minUptime = 30 * time.Second
	// serverDownTime is how long after a failure on both paths the server may still be starting.
	serverDownTime = 5 * time.Minute
	// muteTime is how long a server that has sent nothing to a mute client on either path is expected to do so again.
	muteTime = time.Hour
	// maxAnswerTime limits the server's measured response time, which extends the tunnel's head start.
	maxAnswerTime = 20 * time.Second
	// leftoverTime is how long a tunnel that is down keeps the bytes of its streams.
	leftoverTime = 15 * time.Minute
	// doubtTime is how long a device is paced at least. Its breaker has forgotten the failure by then.
	doubtTime = 2 * ways.FirstPause
	// maxDevices limits the devices that are remembered. At the limit, idle devices are evicted.
	// A device that still does not fit is not remembered.
	maxDevices = ways.MaxDevices
)

// A device holds what is remembered about one client address.
type device struct {
	// lost is why the device's last attempt failed, and lostAt is when. Unless lost is CauseNone,
	// the device's next attempt prefers the direct path.
	lost   Cause
	lostAt time.Duration
	// lostBy is the program that made the failed attempt.
	lostBy ways.Program
	// directAt is when the device last had a direct connection. It is zero if the device has used the tunnel since.
	directAt time.Duration
	// wentDirectAt is when the device's newest direct connection began. Races can end out of
	// order, so it holds the maximum.
	wentDirectAt time.Duration
	// displaced is the cause of the last failure in the tunnel that cost the device an attempt,
	// and displacedAt is its time.
	displaced   Cause
	displacedAt time.Duration
	// isDiverted is set if the device's latest direct connection was not the ledger's choice.
	isDiverted bool
	// dialTime is how long the device's latest direct leg took to connect. It is never if that leg has not connected,
	// and zero before the first.
	dialTime time.Duration
	// doubted is the program whose login the server has ended without a reply, or AnyProgram. While there is one,
	// the device's messages wait for the replies to its logins.
	doubted   ways.Program
	doubtedAt time.Duration
	logins    loginRecord
	leftover  leftover
	// uploader is the device's last connection that has ended while split mode was holding its bytes, if there is one.
	uploader sender
}

// A leftover describes the last reset connection of a device whose bytes may still be in the tunnel.
// The zero value means that there is none.
type leftover struct {
	// began is when the connection began, and at is when it was reset.
	began, at time.Duration
}

// hasStaleLeftover reports whether the device has left bytes in the tunnel, and has connected directly afterwards.
func (d *device) hasStaleLeftover() bool {
	return d.leftover.at != 0 && d.wentDirectAt >= d.leftover.began
}

// isCountedAsDirect reports whether the device has had a direct connection recently.
func (d *device) isCountedAsDirect(now time.Duration) bool {
	return d.directAt != 0 && now-d.directAt < ways.CountTime
}

func (d *device) isIdle(now time.Duration) bool {
	hasRecentLeftover := d.leftover.at != 0 && now-d.leftover.at < leftoverTime
	return d.lost == CauseNone && !d.isCountedAsDirect(now) && !hasRecentLeftover
}

// A history records the results of the races for one server. It decides which failures count against the tunnel,
// and its ledger decides when each device changes its path. All times must be positive.
type history struct {
	// down is the tunnel's state, and since is when down last changed. announced is set if the hub has announced its
	// shutdown.
	down, announced bool
	since           time.Duration
	// isBypassed is set once the direct path has been shown to work during the current outage.
	isBypassed bool
	// bypassedUntil is the end of the last outage during which the direct path worked.
	bypassedUntil time.Duration
	// firstLossAt is when the current outage first cost a client an attempt, or zero.
	firstLossAt time.Duration

	// cause and failedAt describe the tunnel's last failure at a time when the direct path worked.
	cause    Cause
	failedAt time.Duration
	// failedSince is the start of the last connection that failed in a running tunnel,
	// or zero if that time is not known.
	failedSince  time.Duration
	serverDownAt time.Duration
	answerTime   time.Duration
	// expectsHello is set if the last client that the tunnel has served began with a dialogue.GreetingHello.
	expectsHello bool
	// ignoresMuteUntil is when a mute client next tries the direct path. It is not saved, because that costs one connection.
	ignoresMuteUntil time.Duration

	devices map[netip.Addr]*device
	// directDevices has those of the devices that the status may have to show, so that it need not visit the others.
	directDevices map[netip.Addr]*device
	ledger        ways.Ledger
}

func newHistory() history { return history{ledger: ways.Ledger{Policy: ways.Site}} }

// failures counts the failures of a running tunnel since the server last answered through it.
func (h *history) failures() int {
	n, _ := h.ledger.PathFailures()
	return n
}

// observe follows the state of the tunnel.
func (h *history) observe(now time.Duration, link Link) {
	h.announced = link.Down && link.Shutdown
	if link.Down == h.down {
		return
	}
	h.down = link.Down
	h.since = now
	h.firstLossAt = 0
	if link.Down {
		// An outage is noticed late, so a race may just have counted a silent server against a running tunnel. That
		// failure belongs to the outage, unless the hub was heard during the attempt. The race has also shown that the
		// direct path works.
		explainsSilence := h.cause == CauseSilent && h.failures() == 1 &&
			now-h.failedAt < raceTime && link.Heard <= h.failedSince
		if explainsSilence {
			h.cause = CauseOutage
			h.isBypassed = true
			h.ledger.ClearPathFailures()
		}
		return
	}
	// The pause before the direct connections return counts from the end of the outage (see returnTime).
	if h.isBypassed {
		h.failedAt = now
		h.bypassedUntil = now
		h.isBypassed = false
	}
	// The outage explains the attempts that got no answer, so those devices try the tunnel first again.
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
	if h.down {
		c.backBy = max(c.backBy, link.BackBy)
	}
	return c
}

// device returns the record of a client. If the table is full, a new record is returned without being stored.
func (h *history) device(now time.Duration, client netip.Addr) *device {
	if d := h.devices[client]; d != nil {
		return d
	}
	if h.devices == nil {
		h.devices = map[netip.Addr]*device{}
		h.directDevices = map[netip.Addr]*device{}
	}
	if len(h.devices) == maxDevices {
		isIdle := func(_ netip.Addr, d *device) bool { return d.isIdle(now) }
		maps.DeleteFunc(h.devices, isIdle)
		maps.DeleteFunc(h.directDevices, isIdle)
	}
	d := new(device)
	if len(h.devices) < maxDevices {
		h.devices[client] = d
	}
	return d
}

// directDevice is like device, for a caller that records an event on the direct path.
func (h *history) directDevice(now time.Duration, client netip.Addr) *device {
	d := h.device(now, client)
	if h.devices[client] == d {
		h.directDevices[client] = d
	}
	return d
}

// shownDevices returns the devices that count as being on the direct path, or that are turned away there.
// The result is borrowed until the history changes.
func (h *history) shownDevices(now time.Duration) map[netip.Addr]*device {
	maps.DeleteFunc(h.directDevices, func(_ netip.Addr, d *device) bool {
		return !d.isCountedAsDirect(now) && !d.logins.isTurnedAway()
	})
	return h.directDevices
}

// avoidsTunnel reports whether the failures of earlier connections make a client's new ones prefer the direct path.
func (h *history) avoidsTunnel(now time.Duration, client netip.Addr) bool {
	return h.isBypassed || h.ledger.Avoids(now, client)
}

// An answer describes a connection whose server has sent its first bytes.
type answer struct {
	client   ways.Client
	greeting dialogue.Greeting
	// began is when the client sent its SYN. took is the server's response time.
	began, took time.Duration
	// at is when the server's first bytes arrived. If the server speaks first, that can be
	// long before the path was chosen.
	at time.Duration
	// cause is why the tunnel failed for this client. It is CauseNone if the tunnel was not tried, or has worked.
	cause Cause
	// wasLost is set if the tunnel's failure has already cost the client an earlier connection.
	wasLost bool
}

func (h *history) answeredInTunnel(a answer) {
	h.ledger.ClearPathFailures()
	h.serverDownAt = 0
	h.answerTime = min(h.answerTime, a.took)
	h.expectsHello = a.greeting == dialogue.GreetingHello
	if d := h.devices[a.client.Address]; d != nil {
		d.directAt = 0
		if a.began >= d.leftover.at { // The tunnel has carried later bytes.
			d.leftover = leftover{}
		}
	}
}

// wentDirect records that a client's connection has taken the direct path. The cause has the same meaning as in
// an [answer]. After its breaker has opened, a device counts as being on the direct path only once it has logged in.
func (h *history) wentDirect(now, began time.Duration, client netip.Addr, p plan, cause Cause) {
	d := h.directDevice(now, client)
	d.wentDirectAt = max(d.wentDirectAt, began)
	if !p.attempt.IsTentative {
		d.directAt = now
	}
	d.isDiverted = !p.isChosen(pathDirect)
	if d.isDiverted {
		h.ledger.Divert(now, ways.Client{Address: client}, h.down)
	}
	if cause != CauseNone && h.failures() == 0 {
		h.cause = h.explain(cause)
	}
}

// judged records the outcome of a connection, and reports whether the connection has worked.
func (h *history) judged(now time.Duration, p plan, program ways.Program, taken path, o ways.Outcome) bool {
	way := ways.Site.Cheap
	switch {
	case taken == pathDirect && !p.isChosen(pathDirect), !p.attempt.Client.Address.IsValid():
		return o == ways.Used
	case taken == pathDirect:
		way = ways.Direct
	}
	own := h.ledger.Identify(p.attempt, program)
	if own.Way < way { // Only the program that has failed can show that the direct path helps.
		return o == ways.Used
	}
	hasWorked := h.ledger.Report(now, own, way, o)
	if way == ways.Direct && hasWorked {
		d := h.directDevice(now, own.Client.Address)
		d.directAt = now
		h.cause = cmp.Or(d.displaced, h.cause)
	}
	return hasWorked
}

// doubt processes a success in the tunnel. It reports true if that must count as a failure instead, because the server
// has not replied to the login. One such failure moves no device, and no second one follows soon.
// The device's next connections are paced, and show whether the server refuses it.
func (h *history) doubt(now time.Duration, client ways.Client, seen dialogue.Evidence) (isNew bool) {
	if seen.Sign != dialogue.SignUnanswered {
		if d := h.devices[client.Address]; d != nil && d.doubted == client.Program && now-d.doubtedAt >= doubtTime {
			d.doubted = ways.AnyProgram
		}
		return false
	}
	d := h.device(now, client.Address)
	if d.doubted != ways.AnyProgram {
		return false
	}
	d.doubted = client.Program
	d.doubtedAt = now
	return h.isDoubted(client.Address) // A device that is not remembered would fail every time.
}

func (h *history) isDoubted(client netip.Addr) bool {
	d := h.devices[client]
	return d != nil && d.doubted != ways.AnyProgram
}

// witnessed records what was seen of a client's login on a path.
func (h *history) witnessed(now time.Duration, client netip.Addr, taken path, o ways.Outcome, seen dialogue.Evidence) {
	if o == ways.Unserved || (o == ways.Used && h.devices[client] == nil) {
		return
	}
	if taken == pathDirect {
		h.directDevice(now, client).logins.add(now, taken, seen)
		return
	}
	d := h.device(now, client)
	d.logins.add(now, taken, seen)
	if o == ways.Used {
		return
	}
	// The hub stops decrypting a client before the site moves it, so the earlier attempts show more than the last.
	cause := causeOfLogin(o, seen)
	wasRead := d.displaced == CauseLeft || d.displaced == CauseDenied
	// A server that closes the connection after its encrypted status looks like one that has ignored the login.
	mayBeForbidden := d.displaced == CauseForbidden && (cause == CauseHidden || cause == CauseLogin)
	showsLess := (wasRead && cause == CauseHidden) || mayBeForbidden
	isOutdated := d.displacedAt == 0 || now-d.displacedAt >= ways.CountTime
	if !showsLess || isOutdated {
		d.displaced = cause
		d.displacedAt = now
	}
}

// hasGoneDirectSince reports whether a client has connected directly since the given time.
func (h *history) hasGoneDirectSince(client netip.Addr, since time.Duration) bool {
	d := h.devices[client]
	return d != nil && d.wentDirectAt >= since
}

// leave records that a client has left bytes in the tunnel, on a connection that began at the given time.
func (h *history) leave(now time.Duration, client netip.Addr, began time.Duration) {
	h.device(now, client).leftover = leftover{began: began, at: now}
}

// takeStale reports whether a client has a stale leftover, and clears it.
func (h *history) takeStale(client netip.Addr) bool {
	d := h.devices[client]
	if d == nil || !d.hasStaleLeftover() {
		return false
	}
	d.leftover = leftover{}
	return true
}

// explain returns CauseOutage if the server was silent while the tunnel is down, and otherwise the given cause.
func (h *history) explain(cause Cause) Cause {
	if h.down && cause == CauseSilent {
		return CauseOutage
	}
	return cause
}

// answeredDirectly records that the server has answered on the direct path, and decides whether the
// answer counts against the tunnel.
func (h *history) answeredDirectly(now time.Duration, a answer) {
	h.serverDownAt = 0
	h.answerTime = min(a.took, maxAnswerTime)
	isSlowOnBothPaths := a.cause == CauseSilent && a.took >= headStart
	switch cause := h.explain(a.cause); {
	case cause == CauseOutage && a.at < h.since:
		// An earlier answer does not show that the link works during this outage.
	case cause == CauseOutage && h.down && a.wasLost && now < h.firstLossAt+grace+recoveryGrace:
		// The client has not given the tunnel a grace period, and the link may have returned only just before.
		h.lose(now, a.client, cause)
	case cause == CauseOutage && h.down:
		h.bypass(now)
	case cause == CauseNone, cause == CauseOutage, isSlowOnBothPaths:
	default:
		h.fail(now, a)
		if a.wasLost {
			h.device(now, a.client.Address).displaced = a.cause
			h.ledger.Displace(now, a.client)
		}
	}
}

// bypass records that the direct path works while the tunnel is down.
func (h *history) bypass(now time.Duration) {
	h.isBypassed = true
	h.failedAt = now
	if h.failures() == 0 {
		h.cause = CauseOutage
	}
}

// fail records a failure of a tunnel that is up.
func (h *history) fail(now time.Duration, a answer) {
	h.ledger.NotePathFailure(now, a.client.Address, a.began)
	h.cause = a.cause
	h.failedAt = now
	h.failedSince = a.began
	if a.wasLost {
		h.failedSince = 0
	}
}

// lose makes a client's next attempt prefer the direct path.
func (h *history) lose(now time.Duration, client ways.Client, cause Cause) {
	d := h.device(now, client.Address)
	d.lost = h.explain(cause)
	d.lostAt = now
	d.lostBy = client.Program
	if h.down && h.firstLossAt == 0 {
		h.firstLossAt = now
	}
}

// failedOnBothPaths records that the server is down. The connections that the server has just closed or refused then no
// longer count against the tunnel.
func (h *history) failedOnBothPaths(now time.Duration) {
	h.serverDownAt = now
	for _, d := range h.devices {
		isServersDoing := d.lost == CauseClosed || d.lost == CauseRefused
		if isServersDoing && now-d.lostAt < raceTime {
			d.lost = CauseNone
		}
	}
}

// returnTime returns when a client's direct connection, which was made at wentDirectAt, may be reset.
func (h *history) returnTime(client ways.Client, wentDirectAt time.Duration) time.Duration {
	at := h.ledger.ReturnTime(client, wentDirectAt)
	switch {
	case h.down:
		return never
	case h.ledger.IsHurried(wentDirectAt):
		return at
	}
	return max(at, h.bypassedUntil+ways.FirstPause, h.since+minUptime)
}

// returned records that a client's direct connection has been reset.
func (h *history) returned(now time.Duration, client ways.Client) {
	d := h.device(now, client.Address)
	d.lost = CauseNone
	d.directAt = 0
	h.ledger.Return(now, client)
}

// hurry forgets all failures, so that the devices return at once.
func (h *history) hurry(now time.Duration) {
	h.ledger.Hurry(now)
	for _, d := range h.devices {
		d.lost = CauseNone
		if d.logins.isTurnedAway() { // The device must not begin to count as served.
			d.directAt = 0
		}
		d.logins = loginRecord{}
		d.displacedAt = 0
	}
}
