package logins

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
)

const (
	// maxClients leaves room for clients without a connection. Of those, one without a problem is evicted first.
	maxClients = maxConns + 64
	// successorTime is how long a problem outlasts the first login of another client at the same address, which
	// may be the same device under a corrected name. A client that still has the problem tries again before that.
	successorTime = time.Minute
	// maxFormerIDs limits the identifiers that a renamed client remembers. It forgets further ones.
	maxFormerIDs = 4

	// minDrops is how often a broker must close a client's connections before that is a pattern.
	minDrops = 3
	// The pattern has ended after calmGaps times its longest gap, but not before minCalm.
	calmGaps = 3
	minCalm  = 15 * time.Second
)

// These reason codes need a treatment of their own (MQTT 3.1.1 section 3.2.2.3, and MQTT 5.0 section 2.4).
const (
	codeBadID              = 0x02
	codeBadID5             = 0x85
	codeUnavailable        = 0x03
	codeUnavailable5       = 0x88
	codeBusy               = 0x89
	codeShuttingDown       = 0x8b
	codeKeepalive          = 0x8d
	codeTakenOver          = 0x8e
	codeAdministrative     = 0x98
	codeMaximumConnectTime = 0xa0
)

// A drop is a broker's close of a connection that it had accepted.
type drop struct {
	rival          netip.Addr // rival has taken the session over, unless it is zero.
	unacknowledged int
	reason         reply.Reason
}

// A client collects the results of the connections that have one address, server and identifier.
type client struct {
	Login
	hasID bool // hasID is set if ID was read, although it may be empty.
	conns int  // conns counts the connections that refer to it.
	// hasReturned is set once a second connection has had its identifier.
	hasReturned bool
	// formerIDs has the first identifiers that it has given up for another one. One that returns was not generated.
	formerIDs []string
	// accepted is its last connection that was let in, or nil once that has been removed.
	accepted *conn
	// neighbours counts the other clients on its path that were connected when it was last let in.
	neighbours int
	// expiresAt is when it is forgotten, unless it has a connection.
	expiresAt time.Duration

	drops      Drops
	longestGap time.Duration // longestGap is the longest time between two of the drops.
	// unexplained counts the drops since the last login that had neither a reason code nor a rival. There can be
	// several, because connections without an identifier share a client.
	unexplained int

	visits    visitRun
	visitedAt time.Duration // visitedAt is when its last visit ended, also in an earlier run, or 0.

	denial  Denial
	subject uint16 // subject is that of the denied request.
	denied  *conn  // denied has had that request, and is nil once it has been removed.

	abandoned   int // abandoned counts the overdue messages with which the client has closed a connection.
	abandonedAt time.Duration
	oldestAt    time.Duration // oldestAt is when it sent the first of them.
}

func (cl *client) hasProblem() bool {
	return cl.Result.Failed() || cl.drops.Count > 0 || !cl.denial.Reason.IsZero() || cl.abandoned > 0
}

// touch keeps the client in the table for at least [status.Recent] from now.
func (cl *client) touch(now time.Duration) { cl.expiresAt = max(cl.expiresAt, now+status.Recent) }

// detach removes a connection from its client.
func (c *conn) detach() {
	cl := c.client
	if cl == nil {
		return
	}
	c.client = nil
	cl.conns--
	if cl.accepted == c {
		cl.accepted = nil
	}
	if cl.denied == c {
		cl.denied = nil
	}
	if c.login == loginAccepted {
		cl.touch(c.heardAt)
	}
	if cl.Result == Pending && cl.conns == 0 {
		cl.Result = Unseen
	}
}

// identify gives a connection the client that its CONNECT names.
func (t *Table) identify(now time.Duration, c *conn, id string) {
	nameless := c.client
	c.detach()
	t.attach(now, c, id, true)
	if c.closing.isByServer() { // The close has crossed the CONNECT.
		t.settle(now, c, Closed)
	}
	if nameless != nil && nameless.conns == 0 && (!nameless.hasProblem() || c.closing.isByServer()) {
		t.clients = slices.DeleteFunc(t.clients, func(cl *client) bool { return cl == nameless })
	}
}

// attach finds or adds a connection's client.
func (t *Table) attach(now time.Duration, c *conn, id string, hasID bool) {
	from, server := c.endpoints()
	var known *client
	var failedOnce []*client
	var hasReturned bool
	for _, cl := range t.clients {
		switch {
		case cl.path() != path{from.Addr(), server}, cl.direction != c.direction, cl.hasID != hasID:
		case cl.ID == id:
			known = cl
			hasReturned = true
		case slices.Contains(cl.formerIDs, id):
			cl.formerIDs = slices.DeleteFunc(cl.formerIDs, func(former string) bool { return former == id })
			hasReturned = true
		case cl.conns == 0 && cl.hasProblem() && !cl.hasReturned:
			failedOnce = append(failedOnce, cl)
		}
	}

	if !hasReturned {
		known = pickRenamed(now, failedOnce)
	}
	if known == nil {
		t.makeRoomForClient(now)
		known = &client{Address: from.Addr(), direction: c.direction, At: now, hasID: hasID}
		t.clients = append(t.clients, known)
	}

	c.client = known
	known.Session = Session{Server: server, ID: id}
	known.hasReturned = hasReturned
	known.conns++
	known.touch(now)
}

// pickRenamed returns the client that a new identifier continues, or nil. It gets the clients on the same path that
// have had a problem with their only connection. If there are several, a device takes a new identifier for each attempt.
// That device then remains one client while it has a problem, so that its failures add up.
func pickRenamed(now time.Duration, failedOnce []*client) *client {
	if i := slices.IndexFunc(failedOnce, func(cl *client) bool { return len(cl.formerIDs) > 0 }); i >= 0 {
		failedOnce[i].giveUpID()
		return failedOnce[i]
	}
	if len(failedOnce) < 2 {
		return nil
	}

	for _, cl := range failedOnce {
		cl.expiresAt = min(cl.expiresAt, now+successorTime)
	}
	last := failedOnce[len(failedOnce)-1]
	last.giveUpID()
	return last
}

// giveUpID remembers the identifier of a client that is about to get another one.
func (cl *client) giveUpID() {
	if len(cl.formerIDs) < maxFormerIDs {
		cl.formerIDs = append(cl.formerIDs, cl.ID)
	}
}

// countNeighbours counts the other clients on a client's path that are connected, and have not said goodbye.
func (t *Table) countNeighbours(cl *client) (n int) {
	for _, other := range t.clients {
		if other != cl && other.accepted != nil && other.accepted.closing == stillOpen && other.path() == cl.path() {
			n++
		}
	}
	return n
}

func (t *Table) expireClients(now time.Duration) {
	t.clients = slices.DeleteFunc(t.clients, func(cl *client) bool { return cl.conns == 0 && now >= cl.expiresAt })
}

func (t *Table) makeRoomForClient(now time.Duration) {
	t.expireClients(now)
	if len(t.clients) < maxClients {
		return
	}
	worth := func(cl *client) int {
		switch {
		case cl.conns > 0:
			return 2
		case cl.hasProblem():
			return 1
		}
		return 0
	}
	least := slices.MinFunc(t.clients, func(a, b *client) int {
		return cmp.Or(cmp.Compare(worth(a), worth(b)), cmp.Compare(a.expiresAt, b.expiresAt))
	})
	t.clients = slices.DeleteFunc(t.clients, func(cl *client) bool { return cl == least })
}

// settle ends a connection's wait with a result.
func (t *Table) settle(now time.Duration, c *conn, r Result) {
	switch r {
	case Accepted:
		c.login = loginAccepted
	case Unseen:
		c.login = loginHidden
	default:
		c.login = loginFailed
	}
	if r != Unseen { // A login may still follow a TLS handshake, or bytes that were too few to recognise.
		t.stopReading(c)
	}
	t.record(now, c, r)
}

// refuse ends a connection's wait with the result Refused.
func (t *Table) refuse(now time.Duration, c *conn, why reply.Reason) {
	t.settle(now, c, Refused)
	c.client.Reason = why
}

// record makes a result the latest of the connection's client.
func (t *Table) record(now time.Duration, c *conn, r Result) {
	if c.client == nil {
		t.attach(now, c, "", false)
	}
	cl := c.client
	if r == Unanswered && cl.At > c.askedAt && cl.Result != Pending && cl.Result != Unanswered {
		return // A later attempt has had an answer.
	}
	if r == Accepted && cl.At > now { // The acceptance of an opened connection is noted late.
		return
	}
	if r == Unseen && c.mayRepeatRefusal() && now-c.askedAt < t.answerTimeout() {
		return // The refusal stands until a connection lasts.
	}
	was := cl.Result
	cl.Result = r
	cl.Reason = reply.Reason{}
	cl.Transport = c.transport
	cl.At = now
	cl.IsSilent = !c.fromClient.hasBytes
	cl.IsOnlyWebSocket = c.isWebSocket && c.connect == connectAwaited
	cl.touch(now)
	if r.Failed() {
		cl.NoCertificate = c.noCertificate
		return
	}
	cl.NoCertificate = nil
	if r == Accepted {
		cl.accepted = c
		cl.neighbours = t.countNeighbours(cl)
		cl.visits = visitRun{}
		cl.drops.IsLatest = false
		cl.unexplained = 0
		if cl.denied == nil || !cl.denied.isConnected() { // The client will repeat its request.
			cl.denial = Denial{}
		}
	}
	for _, other := range t.clients {
		switch {
		case other == cl, !other.hasProblem():
		case cl.disproves(other, was):
			other.Result = Unseen
			other.expiresAt = now
		case was == Pending && r == Accepted && other.Address == cl.Address:
			other.expiresAt = min(other.expiresAt, now+successorTime)
		}
	}
}

// disproves reports whether cl's success has made another client's failed login obsolete.
// Before it, cl had the result was.
func (cl *client) disproves(other *client, was Result) bool {
	isAccepted := cl.Result == Accepted
	isSameServer := other.Server == cl.Server
	isSameHost := other.Address == cl.Address && other.Server.Addr() == cl.Server.Addr()
	switch other.Result {
	case Pending, Accepted, Unseen:
		return false
	case Refused:
		if other.Reason.IsHTTP() { // A client of MQTT names itself only after the upgrade.
			return isAccepted && isSameHost && isSameServer
		}
		var code uint16
		if other.Reason.Protocol == reply.MQTT {
			code = other.Reason.Code
		}
		wasUnavailable := code == codeUnavailable || code == codeUnavailable5 || code == codeBusy
		isRenamed := (code == codeBadID || code == codeBadID5) && isSameHost && was == Pending
		// A device that has been refused with the gateway's TLS may get in with its own, which hides its identifier.
		hasLeftWay := isSameHost && other.Transport == Terminated && cl.Transport == TLS && !cl.hasID
		return isSameServer && (hasLeftWay || (isAccepted && (wasUnavailable || isRenamed)))
	case Unanswered, Closed:
		// Any accepted login shows that a broker no longer hangs. A broker that closes connections may dislike just
		// one client, so its recovery shows only when it accepts a client whose connection it had closed too.
		if isAccepted && isSameServer && other.Transport == cl.Transport &&
			(other.Result == Unanswered || was == Closed) {
			return true
		}
	}
	// The same device has got through with another port or with the right use of TLS.
	if !cl.hasID && other.hasID {
		return isSameHost && cl.Transport == TLS && other.Transport != TLS
	}
	return isSameHost && (!other.hasID || other.ID == cl.ID)
}

// calmTime returns how long after its last drop a pattern has ended.
func calmTime(longestGap time.Duration) time.Duration { return max(calmGaps*longestGap, minCalm) }

// addDrop counts a drop.
func (cl *client) addDrop(now time.Duration, d drop) {
	gap := now - cl.drops.At
	hasEnded := gap >= status.Recent || (cl.drops.Count >= minDrops && gap >= calmTime(cl.longestGap))
	if cl.drops.Count == 0 || hasEnded {
		cl.drops = Drops{}
		cl.longestGap = 0
		gap = 0
		cl.unexplained = 0
	}
	if d.reason.IsZero() && !d.rival.IsValid() {
		cl.unexplained++
	}
	cl.longestGap = max(cl.longestGap, gap)
	cl.drops.Count++
	cl.drops.At = now
	cl.drops.Reason = d.reason
	cl.drops.Unacknowledged = d.unacknowledged
	cl.drops.Rival = d.rival
	cl.drops.IsLatest = !d.rival.IsValid()
	cl.touch(now)
}

// excuseDrops takes back the drops that an outage explains.
func (cl *client) excuseDrops() {
	cl.drops.Count -= cl.unexplained
	cl.unexplained = 0
	if cl.drops.Reason.IsZero() {
		cl.drops.IsLatest = false
	}
}

// deny records that the broker has refused a request of the connection c.
func (cl *client) deny(c *conn, d Denial) {
	cl.denial = d
	cl.denied = c
}

// acknowledge follows the answer to a request of the connection c. The code is 0 unless the broker has refused it.
func (cl *client) acknowledge(now time.Duration, c *conn, r request, code uint8) {
	if code != 0 {
		cl.deny(c, Denial{IsSubscription: !r.isPublish(), Reason: reply.MQTTReason(code), At: now})
		cl.subject = r.subject
		return
	}
	if r.id != 0 && r.subject == cl.subject { // Without an identifier, the request was not followed.
		cl.denial = Denial{}
	}
	if r.isPublish() {
		cl.Acknowledged++
		cl.abandoned = 0
	}
}
