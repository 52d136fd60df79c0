package settings

import (
	"bytes"
	"fmt"
	"sync"
	"time"

	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// A Link exchanges notes with one peer, as its hub, as its site, or as neither. The messages lane calls
// the methods from Begin to End. The zero value is ready, and is safe for concurrent use.
type Link struct {
	mu sync.Mutex // mu is taken after the epoch's lock and the site's, and before the tunnel's.
	// wakeWriter is nil unless an epoch runs.
	wakeWriter func()
	// running is set during an epoch, and accepted once the peer has written in it. reconnect clears both.
	running, accepted bool

	// These fields serve a hub.
	offered  *Document
	waiting  bool                 // waiting is set until it is this site's turn in a Rollout.
	heard    report               // heard is the site's last report, if silence is empty.
	silence  status.SettingsState // silence is why the site has not reported in its last epoch.
	seen     bool                 // seen is set once heard or silence is known.
	reported bool                 // reported is set once the site has reported in this epoch.
	hashed   bool                 // hashed is set once this epoch has had the hub's hash.
	sent     ID                   // sent is the document that the site has yet to report on.
	// needsSplit comes from the first report of an epoch, so needChanged is called at most once in each.
	needsSplit  bool
	needChanged func()
	// heardPaths is the site's last note on paths in this epoch.
	heardPaths   status.Paths
	reconnectDue bool // reconnectDue is set until a request to reconnect is written.
	directEnded  time.Time

	// These fields serve a site.
	wakeSite   func() // wakeSite is nil unless the peer may send settings.
	own        report
	ownWritten bool
	ownPaths   pathsWriter
	inbox      inbox

	bridge   bridgeNotes
	replicas replicaNotes
}

// An inbox holds the last things that a hub has sent.
type inbox struct {
	hash      ID
	document  *Document
	reconnect bool
}

// A Rollout offers settings to many peers. The zero value is ready.
type Rollout struct{ delay time.Duration }

// rolloutInterval spaces the connected sites. New settings may make each of them connect again, and a hub
// that had all their handshakes at once would answer too late for their trials.
const rolloutInterval = 25 * time.Millisecond

// Delay returns how long the next settings that are offered may have to wait.
func (r *Rollout) Delay() time.Duration { return r.delay }

// Offer sets the settings that this gateway has for a link's peer. They may be nil.
func (r *Rollout) Offer(l *Link, d *Document) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.ID() == l.offered.ID() {
		return
	}
	l.offered = d
	l.waiting = l.reported && l.wakeWriter != nil && r.delay > 0
	if l.waiting {
		time.AfterFunc(r.delay, func() { l.release(d) })
	} else {
		call(l.wakeWriter)
	}
	if l.reported && l.wakeWriter != nil {
		r.delay += rolloutInterval
	}
}

// release ends the wait of a document, unless another has replaced it.
func (l *Link) release(d *Document) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.offered == d {
		l.waiting = false
		call(l.wakeWriter)
	}
}

// wanted returns the document that the site should have, or nil if neither end has any settings.
func (l *Link) wanted() *Document {
	siteHasSome := (l.silence == "" && l.heard.id != ID{}) || l.sent != ID{}
	if l.offered == nil && siteHasSome {
		return withdrawal
	}
	return l.offered
}

// Status says what has become of the offered settings. It returns nil if there are none, unless the
// site still has earlier ones.
func (l *Link) Status() *status.Settings {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.wanted()
	s := status.Settings{State: l.silence, ID: d.ID().String()}
	switch {
	case d == nil:
		return nil
	case !l.seen:
		s.State = status.SettingsUnknown
	case l.silence != "":
	case l.heard.id != d.id, l.sent != ID{}:
		s.State = status.SettingsBehind
	case l.offered == nil && l.heard.phase == phaseCurrent:
		return nil
	default:
		s = *l.heard.status()
	}
	return &s
}

// A Coverage says how far a site follows this gateway's settings for split mode and the brokers' ports.
type Coverage struct {
	// Clients is set if the site splits its own clients on the ports in the settings, and Servers if it also
	// connects this end's clients to its servers on them.
	Clients, Servers bool
	// Unsettled is set if the site may split a connection later that it leaves to packet mode now, because its
	// settings are behind.
	Unsettled bool
}

// Coverage returns what the site's last report shows.
func (l *Link) Coverage() Coverage {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.wanted()
	if d == nil || l.silence != "" {
		return Coverage{}
	}
	current := l.heard.id == d.id && (l.heard.phase == phaseCurrent || l.heard.awaitsRules())
	hasPorts := current && l.offered != nil
	return Coverage{
		Clients:   hasPorts,
		Servers:   hasPorts && l.heard.kept&sitekeys.KeptProtocols == 0,
		Unsettled: !current,
	}
}

// NeedsSplit reports whether the site has said that its clients cannot connect without split mode.
func (l *Link) NeedsSplit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.needsSplit
}

// WatchNeed sets the function that is called when the result of NeedsSplit changes. It must not block or use the link.
func (l *Link) WatchNeed(changed func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.needChanged = changed
}

// Begin starts an epoch. The function wake makes the writer call AppendNotes, and must
// not block.
func (l *Link) Begin(wake func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = true
	l.accepted = false
	l.waiting = false
	l.reported = false
	l.hashed = false
	l.sent = ID{}
	l.ownWritten = false
	l.heardPaths = status.Paths{}
	l.reconnectDue = false
	l.ownPaths.begin()
	l.bridge = bridgeNotes{own: l.bridge.own}
	l.replicas = replicaNotes{own: l.replicas.own}
	l.wakeWriter = wake
}

// AppendNotes appends the notes that are due.
func (l *Link) AppendNotes(dst []byte) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wakeWriter == nil {
		return dst
	}
	if l.wakeSite != nil { // The hub takes the report as the sign that it knows the paths.
		dst = l.ownPaths.appendDue(dst, !l.ownWritten, l.wakeWriter)
	}
	dst = l.bridge.append(dst)
	dst = l.replicas.append(dst)
	if l.wakeSite != nil && !l.ownWritten {
		l.ownWritten = true
		dst = wire.AppendNote(dst, wire.Note{Kind: wire.NoteReport, Body: appendReport(nil, l.own)})
	}
	switch d := l.wanted(); {
	case d == nil, l.waiting:
	case l.reported && l.sent != d.id && (l.heard.id != d.id || l.sent != ID{}): // One in flight must be undone too.
		l.sent = d.id
		l.hashed = true
		dst = wire.AppendNote(dst, wire.Note{Kind: wire.NoteSettings, Body: d.text})
	case !l.hashed && l.offered != nil:
		l.hashed = true
		dst = wire.AppendNote(dst, wire.Note{Kind: wire.NoteHash, Body: d.id[:]})
	}
	if l.reconnectDue {
		l.reconnectDue = false
		dst = wire.AppendNote(dst, wire.Note{Kind: wire.NoteReconnect})
	}
	return dst
}

// Receive handles a note, which is borrowed. The error matches [wire.ErrFrame].
func (l *Link) Receive(n wire.Note) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case n.Kind == wire.NoteBridge:
		return l.bridge.receive(n.Body)
	case n.Kind == wire.NoteReplicas:
		return l.replicas.receive(n.Body)
	case n.Kind == wire.NoteReport:
		r, err := parseReport(n.Body)
		if err != nil {
			return err
		}
		if r.id == l.sent {
			l.sent = ID{}
		}
		if !l.reported && r.needsSplit != l.needsSplit {
			l.needsSplit = r.needsSplit
			call(l.needChanged)
		}
		l.heard = r
		l.seen = true
		l.silence = ""
		l.reported = true
		call(l.wakeWriter)
	case n.Kind == wire.NotePaths:
		p, err := parsePaths(n.Body)
		if err != nil {
			return err
		}
		if l.heardPaths.Direct > 0 && p.Direct == 0 {
			l.directEnded = time.Now()
		}
		l.heardPaths = p
	case n.Kind == wire.NoteHash && len(n.Body) != len(ID{}):
		return fmt.Errorf("%w: a hash of settings has %d bytes", wire.ErrFrame, len(n.Body))
	case l.wakeSite == nil:
	case n.Kind == wire.NoteHash:
		l.inbox.hash = ID(n.Body)
		l.wakeSite()
	case n.Kind == wire.NoteReconnect:
		l.inbox.reconnect = true
		l.ownPaths.gap = 0 // The operator is waiting for the result.
		l.wakeSite()
	case n.Kind == wire.NoteSettings:
		l.accepted = l.running // The document answers a report, and may overtake the echo reply.
		l.inbox.document = newDocument(bytes.Clone(n.Body))
		if l.inbox.document.id == l.own.id {
			l.ownWritten = false // The hub waits for a report, although nothing changes.
			call(l.wakeWriter)
		}
		l.wakeSite()
	}
	return nil
}

// Introduced records an echo reply. The first of an epoch follows the report of a site that consents.
// The link may be nil.
func (l *Link) Introduced() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wakeWriter != nil && !l.reported {
		l.seen = true
		l.silence = status.SettingsNoConsent
	}
	if l.running && !l.accepted {
		l.accepted = true
		call(l.wakeSite)
	}
}

// End records the end of an epoch. The link may be nil.
func (l *Link) End() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeWriter = nil
	l.running = false
	l.accepted = false
}

// follow lets the peer send settings, or ends that if wake is nil, and sets the site's report to it.
func (l *Link) follow(wake func(), r report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeSite = wake
	if r != l.own {
		l.own = r
		l.ownWritten = false
	}
	if !l.ownWritten {
		call(l.wakeWriter)
	}
}

// take empties the inbox.
func (l *Link) take() (in inbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	in = l.inbox
	l.inbox = inbox{}
	return in
}

// isAccepted reports whether the peer has accepted this gateway since the last call of reconnect.
func (l *Link) isAccepted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted
}

// reconnect calls a function that ends the peer's connections. The lock keeps an epoch of those from
// being taken for one of the next connection, and the reverse.
func (l *Link) reconnect(disconnect func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	disconnect()
	l.running = false
	l.accepted = false
	l.inbox = inbox{}
}

func call(f func()) {
	if f != nil {
		f()
	}
}
