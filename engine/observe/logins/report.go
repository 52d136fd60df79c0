package logins

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A Result says what became of a login.
type Result uint8

// These are the results. Those from Refused on are failures.
const (
	Pending          Result = iota // The answer is not due yet.
	Accepted                       // The broker has let the client in.
	Unseen                         // Only the TCP connection was seen.
	Refused                        // The server has sent a refusal.
	Closed                         // The server has closed the connection without a reply.
	Unanswered                     // The answer is overdue.
	ExpectsTLS                     // The server has answered unencrypted bytes with TLS.
	LacksTLS                       // The server has answered a TLS handshake with something else.
	HandshakeRefused               // The server has answered a TLS handshake with an alert.
	// The server has answered the end of an encrypted TLS handshake only with an alert or a close.
	Aborted
	OtherProtocol // The server has answered a login or a WebSocket upgrade with something else.
)

// Failed reports whether the client was not let in.
func (r Result) Failed() bool { return r >= Refused }

// A Transport says whether a client uses TLS.
type Transport uint8

// These are the transports.
const (
	Unencrypted Transport = iota
	TLS                   // Its TLS crosses the tunnel.
	Terminated            // The gateway beside it has terminated its TLS.
)

// A Session is what a broker gives to only one connection at a time.
type Session struct {
	Server netip.AddrPort
	ID     string // ID is untrusted. It is empty if the client has none, or if it was not seen.
}

// CutID returns the part of a client identifier that a Session holds.
func CutID(id string) string { return id[:min(len(id), maxID)] }

// A Login is the latest result of a client.
type Login struct {
	Session
	Address   netip.Addr
	direction tunnel.Direction
	Result    Result
	Reason    reply.Reason // Reason is that of Refused.
	Transport Transport
	// IsSilent is set if none of the client's bytes came before the result. Unencrypted is then only an assumption.
	IsSilent bool
	// IsOnlyWebSocket is set if the client has asked for a WebSocket, and has shown no pub-sub protocol inside it.
	IsOnlyWebSocket bool
	At              time.Duration
	// NoCertificate says why the hub had no certificate for a broker that asked for one, and then failed the login.
	NoCertificate error
	// Acknowledged counts the messages that the broker has accepted.
	Acknowledged uint64
}

// Drops describes the recent connections that the broker has closed after it had accepted them.
type Drops struct {
	Count int
	// IsPattern is set while the broker keeps doing so.
	IsPattern bool
	// IsLatest is set if the client has not been let in since.
	IsLatest bool

	// The other fields describe the last of them.
	At             time.Duration
	Reason         reply.Reason // Reason is zero unless the broker has given one.
	Unacknowledged int          // Unacknowledged counts the messages that awaited their acknowledgements.
	Rival          netip.Addr   // Rival has taken the session over, unless it is zero.
	RivalPeer      string       // RivalPeer is another peer that has a client with the same session and problem.
}

// IsProblem reports whether the drops are more than a restart of the broker or a device's new connection would cause.
func (d *Drops) IsProblem() bool {
	return d.IsPattern || (d.IsLatest && (isComplaint(d.Reason) || d.Unacknowledged > 0))
}

// A Denial is the last request that the broker has refused, unless its Reason is zero.
type Denial struct {
	IsSubscription bool
	Reason         reply.Reason
	At             time.Duration
}

// A Client is the evidence on one client. Its addresses are those that the hosts at this end use.
type Client struct {
	Login
	IsConnected bool
	connections int
	neighbours  int // neighbours is that of a recent login.
	// IsAwaiting is set while a message may await its acknowledgement.
	IsAwaiting bool
	HeardAt    time.Duration // HeardAt is the time of its last packet, or else that of its result.
	// Unacknowledged counts the messages whose acknowledgements are overdue. The first was sent at OldestAt.
	Unacknowledged int
	OldestAt       time.Duration
	Drops          Drops
	Denial         Denial
	Visits         Visits
}

// Programs returns for how many programs a client stands. Without an identifier, each open connection counts as one.
func (c *Client) Programs() int {
	if c.ID != "" {
		return 1
	}
	return max(c.connections, 1)
}

// A Report is the evidence on the clients that are connected or have been active recently.
type Report struct {
	Clients []Client
	// IsPartial is set if the table is full, so that some connections are not followed.
	IsPartial bool
}

// Report returns the current evidence.
func (t *Table) Report(now time.Duration) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.conns)+len(t.clients) == 0 {
		return Report{}
	}
	for _, c := range t.conns {
		if c.isSplit && now-c.heardAt >= closingTime && !t.cfg.HasStream(c.addresses()) {
			t.remove(now, c)
		}
	}
	t.sweep(now)
	r := Report{IsPartial: len(t.conns) == maxConns, Clients: make([]Client, len(t.clients))}
	rows := make(map[*client]*Client, len(t.clients))
	for i, cl := range t.clients {
		r.Clients[i] = t.describe(now, cl)
		rows[cl] = &r.Clients[i]
	}
	for _, c := range t.conns {
		isCurrent := c.isSplit || now-c.heardAt < status.Recent // In packet mode, a host may vanish without a sign.
		if row := rows[c.client]; row != nil && c.closing.isOpen() && isCurrent {
			t.addConnection(now, row, c)
		}
	}
	r.Clients = slices.DeleteFunc(r.Clients, func(c Client) bool {
		return !c.IsConnected && now-c.HeardAt >= status.Recent
	})
	return r
}

// addConnection adds the evidence of an open connection to that of its client.
func (t *Table) addConnection(now time.Duration, row *Client, c *conn) {
	if c.login == loginHidden && row.Result == Unseen {
		row.HeardAt = max(row.HeardAt, c.heardAt)
	}
	// Some clients send their credentials only after the status 401, so a later upgrade ends such a refusal at once.
	// Any other failure stands until an opened connection has lasted.
	isUpgradedSince := row.Reason.IsHTTP() && row.At <= c.askedAt
	isOpened := c.login == loginOpened && (row.Result == Pending || row.Result == Accepted || isUpgradedSince)
	if c.login != loginAccepted && !isOpened {
		return
	}
	row.IsConnected = true
	row.connections++
	row.HeardAt = max(row.HeardAt, c.heardAt)
	row.IsAwaiting = row.IsAwaiting || c.acks == acksMissed || c.publishes(math.MaxUint32) > 0
	// Unseen is the result of a later attempt that has shown nothing, or whose failure has expired. This connection
	// is better evidence, because the broker has accepted it.
	if row.Result == Unseen || isOpened {
		row.Result = Accepted
		row.Reason = reply.Reason{}
	}
	if n, oldest := t.overdue(now, c); n > row.Unacknowledged {
		row.Unacknowledged = n
		row.OldestAt = oldest
	}
}

// describe returns a client's evidence without what its open connections add.
func (t *Table) describe(now time.Duration, cl *client) Client {
	touchedAt := cl.expiresAt - status.Recent
	c := Client{Login: cl.Login, HeardAt: max(cl.At, touchedAt), Visits: cl.visits.describe(now)}
	if now-cl.At < status.Recent {
		c.neighbours = cl.neighbours
	}
	// A client stays in the table while it has any connection, but a failed login is reported only while it is recent.
	if cl.Result.Failed() && now-cl.At >= status.Recent {
		c.Result = Unseen
	}
	if now-cl.abandonedAt < status.Recent {
		c.Unacknowledged = cl.abandoned
		c.OldestAt = cl.oldestAt
	}
	// A client does not repeat a refused SUBSCRIBE, so it lacks the subscription for as long as that connection lasts.
	lacksSubscription := cl.denial.IsSubscription && cl.denied != nil && cl.denied.isConnected()
	if now-cl.denial.At < status.Recent || lacksSubscription {
		c.Denial = cl.denial
	}
	if now-cl.drops.At < status.Recent {
		c.Drops = cl.drops
		c.Drops.IsPattern = t.isPattern(now, cl)
	}
	if cl.direction == tunnel.Sent {
		c.Server = netip.AddrPortFrom(t.cfg.Translate(c.Server.Addr()), c.Server.Port())
		return c
	}
	c.Address = t.cfg.Translate(c.Address)
	if c.Drops.Rival.IsValid() {
		c.Drops.Rival = t.cfg.Translate(c.Drops.Rival)
	}
	return c
}

// isPattern reports whether the broker keeps closing a client's connections. Clients that take a session from
// each other are dropped in turn, so their drops count together.
func (t *Table) isPattern(now time.Duration, cl *client) bool {
	count := cl.drops.Count
	gap := cl.longestGap
	last := cl.drops.At
	if cl.drops.Rival.IsValid() {
		for _, other := range t.clients {
			isRival := other != cl && other.Session == cl.Session && other.drops.Rival.IsValid()
			if isRival && now-other.drops.At < status.Recent {
				count += other.drops.Count
				gap = max(gap, other.longestGap)
				last = max(last, other.drops.At)
			}
		}
	}
	return count >= minDrops && now-last < calmTime(gap)
}

// Contested returns the sessions at this end's servers from which the peer's clients keep being
// dropped for no visible reason.
func (t *Table) Contested(now time.Duration) (sessions []Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.droppedAt == 0 || now-t.droppedAt >= status.Recent {
		return nil
	}
	for _, cl := range t.clients {
		isRecent := cl.drops.Count > 0 && now-cl.drops.At < status.Recent
		mayBeTakeover := cl.drops.Reason.IsZero() || cl.drops.Reason == reply.MQTTReason(codeTakenOver)
		if isRecent && mayBeTakeover && cl.direction == tunnel.Received && cl.ID != "" && !cl.drops.Rival.IsValid() {
			sessions = append(sessions, cl.Session)
		}
	}
	return sessions
}

// SetRivalPeer records that another peer has a client that contests a session too.
func (t *Table) SetRivalPeer(s Session, peer string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, cl := range t.clients {
		if cl.Session == s {
			cl.drops.RivalPeer = peer
		}
	}
}
