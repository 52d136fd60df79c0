package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// The connections are observed this often during a trial, and while failed settings wait for the next.
const (
	trialPoll = time.Second
	retryPoll = 15 * time.Second
)

// A Gateway is what a Site controls.
type Gateway interface {
	// Apply puts a configuration into effect. After an error it may be in effect in part.
	Apply(*config.Config) error
	// Hub returns the link and the tunnel of a peer, or nil and nil.
	Hub(name string) (*Link, *tunnel.Peer)
	// Verify tests a hub's endpoint and keys, and disturbs no connection. It is called without the lock.
	Verify(context.Context, *config.Peer) error
	// Adopt moves the connections to the adopted servers of a configuration in effect to the hubs. It returns why it
	// cannot do so for all of them, or "".
	Adopt(cfg *config.Config, hubs []config.Peer, host Host) (problem string)
	// IsAdopting reports whether the host's rules have yet to follow the last call of Adopt.
	IsAdopting() bool
	// Paths describes the paths to the adopted servers of a configuration in effect.
	Paths(cfg *config.Config) status.Paths
	// Reconnect returns the devices that are on the direct path to the tunnel.
	Reconnect()
}

// A Site applies the settings of its hubs to a gateway. The lock that is given to Run must be held for
// every other method but Status, HostChanged and Wake.
type Site struct {
	host    func() Host
	log     *slog.Logger
	path    string
	gateway Gateway
	woken   chan struct{}
	status  atomic.Pointer[status.Settings]
	// hostChanged is set if the host's networks may differ from those in effect.
	hostChanged atomic.Bool

	local   *config.Config
	machine machine
	// learned is the last list of hubs with which one was reached, with the later edits of the site's file.
	learned hubList
	prover  prover
	saved   record
	// applied is the document that the gateway has, and effect its result.
	applied *Document
	effect  merged
	// accepted lists the hub's routes that stay whatever networks the host gains.
	accepted []netip.Prefix
	// held has the settings that the site has declined, by the name of the hub that still has them.
	held   map[string]ID
	logged report
	// unadopted is the gateway's problem with the adopted servers.
	unadopted string
	// steeredID is the ID of the last confirmed settings that the host's rules have followed.
	steeredID ID
}

// Open reads the stored settings of a site whose configuration has settings_from. The site can be used
// even after an error, and then starts from its configuration alone.
func Open(local *config.Config, host func() Host, log *slog.Logger) (*Site, error) {
	s := &Site{
		host:  host,
		log:   log,
		path:  recordPath(local),
		local: local,
		woken: make(chan struct{}, 1),
		held:  map[string]ID{},
	}
	r, err := loadRecord(s.path)
	s.machine = machine{good: documentOf(r.Good), next: documentOf(r.Next), source: r.Source}
	if r.Next != "" { // Whatever ended the last run may have been caused by these settings.
		s.machine.enter(time.Now(), phaseFellBack, cmp.Or(r.Why, "the site restarted while it was trying them"))
	}
	s.learned = r.Learned
	s.accepted = r.Routes
	if now := fileHubs(local); r.Version != 0 && r.Local != now.hash() {
		s.followEdit(r.fileHubs(now))
	}
	s.saved = r
	if r.Version == 0 {
		s.saved = s.record() // There is nothing to write yet.
	}
	s.effect = s.mergeValid(local, s.machine.good)
	s.applied = s.machine.good
	s.steeredID = s.machine.good.ID() // A start changes no settings, so it has nothing to confirm.
	if unfit := s.effect.check(); unfit != nil {
		err = fmt.Errorf("%s does not fit the configuration: %w", s.path, unfit)
		s.effect = s.mergeValid(local, nil)
		s.machine = machine{}
		s.applied = nil
		if s.effect.check() != nil { // The learned hubs go last, because the file may have a retired key.
			s.learned = nil
			s.effect = s.mergeValid(local, nil)
		}
	}
	s.status.Store(s.ownStatus())
	return s, err
}

// Config returns the configuration with the settings in effect. It must not be modified.
func (s *Site) Config() *config.Config { return s.effect.Config }

// Status returns the state of the newest settings, or nil if the site has none or is nil.
func (s *Site) Status() *status.Settings {
	if s == nil {
		return nil
	}
	return s.status.Load()
}

// Start connects the site to a gateway that has its Config, before the gateway's lanes run.
func (s *Site) Start(g Gateway) {
	s.gateway = g
	s.HostChanged() // The host was not watched when Open described it.
	s.publish()
}

// Reload replaces the site's own configuration. The function reload gets it with the hub's settings, and
// reports whether it has applied them.
func (s *Site) Reload(local *config.Config, reload func(*config.Config) bool) {
	before := s.local
	machine := s.machine
	learned := s.learned
	d := s.applied
	s.local = local
	if old := fileHubs(before); fileHubs(local).hash() != old.hash() {
		s.followEdit(old)
		d = s.machine.good
	}
	m := s.mergeValid(local, d)
	if !reload(m.Config) {
		s.local = before
		s.machine = machine
		s.learned = learned
		return
	}
	s.adopt(d, m)
	if s.machine.phase == phaseRefused { // The operator may have removed the cause.
		s.machine.enter(time.Now(), phaseTrying, "")
	}
	s.Wake()
}

// followEdit applies an edit of the hubs in the site's own file. The parameter is the file's previous list.
// That is how an operator recovers a site that has missed a change. The next hub that the site reaches
// becomes the source.
func (s *Site) followEdit(before hubList) {
	var other hubList
	s.learned, other = s.learned.edited(before, fileHubs(s.local))
	good := s.machine.good
	s.machine = machine{rtt: s.machine.rtt}
	if good == nil {
		return
	}
	table, _ := good.decode()
	table.Hubs = nil
	table.Serial = 0
	s.machine.good = Encode(table, nil)
	if other != nil {
		table.Hubs = other
		s.machine.offer(time.Now(), "", Encode(table, nil))
	}
}

// mergeValid merges a document that has been validated.
func (s *Site) mergeValid(local *config.Config, d *Document) merged {
	table, _ := d.decode()
	if len(table.Hubs) == 0 && replaces(local, "hubs") {
		table.Hubs = s.learned.fallbackFor(fileHubs(local))
	}
	return merge(local, table, s.describeHost())
}

// HostChanged makes the site compare the hub's routes with the host's networks again. The site may be nil.
func (s *Site) HostChanged() {
	if s != nil {
		s.hostChanged.Store(true)
		s.Wake()
	}
}

// Run follows the hubs until ctx ends. It holds lock while it works.
func (s *Site) Run(ctx context.Context, lock sync.Locker) {
	defer s.prover.close()
	for {
		var poll <-chan time.Time
		lock.Lock()
		s.step(time.Now())
		if m := &s.machine; m.phase == phaseTrying {
			poll = time.After(trialPoll)
		} else if m.next != nil {
			poll = time.After(min(retryPoll, max(trialPoll, time.Until(m.retryAt()))))
		}
		lock.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-s.woken:
		case <-poll:
		}
	}
}

// Wake makes the site examine the gateway again. It never blocks.
func (s *Site) Wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// step gives the machine what the hubs have sent and the state of the connections, and carries out its
// decisions.
func (s *Site) step(now time.Time) {
	m := &s.machine
	inboxes := map[string]inbox{}
	s.eachHub(func(hub *config.Peer, link *Link, _ *tunnel.Peer) { inboxes[hub.Name] = link.take() })
	if m.inUse().ID() == s.applied.ID() { // Settings that have brought newer ones are confirmed first.
		s.advance(now)
	}
	s.eachHub(func(hub *config.Peer, _ *Link, _ *tunnel.Peer) {
		in := inboxes[hub.Name]
		if (in.hash != (ID{}) && in.hash != s.held[hub.Name]) || in.document != nil {
			delete(s.held, hub.Name)
		}
		m.seen(hub.Endpoint, in.hash)
		if in.document != nil && !m.offer(now, hub.Endpoint, in.document) {
			s.held[hub.Name] = in.document.id
			s.log.Warn(
				"keeping the settings of another hub; give all hubs the same [sites] table, and raise its serial",
				"hub", hub.Name)
		}
	})
	s.apply(now)
	s.advance(now)
	s.apply(now)
	s.followHost()
	s.acceptRoutes()
	if err := s.save(); err != nil && m.phase != phaseRefused {
		s.log.Warn("cannot store the hub's settings", "err", err)
	}
	s.publish()
	for name, in := range inboxes {
		if in.reconnect {
			s.log.Info("the hub asks to return the devices on the direct path to the tunnel", "hub", name)
			s.gateway.Reconnect()
		}
	}
}

// advance steps the machine, and remembers the hubs of the settings that it confirms.
func (s *Site) advance(now time.Time) {
	before := s.machine.good
	s.machine.step(now, s.observe())
	if s.machine.good == before {
		return
	}
	if table, _ := s.machine.good.decode(); len(table.Hubs) > 0 {
		s.learned = table.Hubs
	}
}

// apply gives the gateway the settings that the machine has chosen.
func (s *Site) apply(now time.Time) {
	m := &s.machine
	if m.phase == phaseTrying && m.next.ID() != s.applied.ID() {
		err := s.beginTrial(now)
		if errors.Is(err, tunnel.ErrClosed) {
			return
		}
		if err != nil {
			m.refuse(now, err)
		}
	}
	if !m.proving {
		s.prover.stop()
	}
	if m.inUse().ID() == s.applied.ID() {
		return
	}
	if err := s.put(m.good); err != nil && !errors.Is(err, tunnel.ErrClosed) {
		s.log.Error("cannot restore all of the previous settings", "err", err)
	}
}

// beginTrial applies the new settings once their hubs are proven. The error says why they are refused.
func (s *Site) beginTrial(now time.Time) error {
	m := &s.machine
	if _, err := m.next.decode(); err != nil {
		return err
	}
	if !m.proving {
		claim := newClaim(s.effect.hubs, s.mergeValid(s.local, m.next).hubs, s.isUp)
		if len(claim.hubs) == 0 {
			return s.try()
		}
		m.proving = true
		s.prover.start(claim, s.gateway.Verify, s.Wake)
	}
	select {
	case err := <-s.prover.result:
		if err != nil {
			m.enter(now, phaseFellBack, noHubReached+oneLine(err))
			return nil
		}
		m.enter(now, phaseTrying, "")
		return s.try()
	default:
		return nil
	}
}

// try applies valid new settings, once they are on the disk.
func (s *Site) try() error {
	if err := s.save(); err != nil {
		return fmt.Errorf("cannot store them: %w", err)
	}
	return s.put(s.machine.next)
}

// put applies a valid document.
func (s *Site) put(d *Document) error {
	m := s.mergeValid(s.local, d)
	err := s.gateway.Apply(m.Config)
	if errors.Is(err, ErrUnchanged) && d != s.machine.good {
		return err
	}
	s.adopt(d, m)
	return err
}

// ErrUnchanged is wrapped by an error of [Gateway.Apply] after which nothing has changed.
var ErrUnchanged = errors.New("they conflict with the site's configuration")

// adopt records what the gateway has applied. It ends the connections to hubs whose endpoint or keys have
// changed, because only a new connection shows whether those work.
func (s *Site) adopt(d *Document, m merged) {
	before := s.effect.hubs
	s.applied = d
	s.effect = m
	s.eachHub(func(hub *config.Peer, link *Link, peer *tunnel.Peer) {
		if old := byName(before, hub.Name); old != nil && addressOf(old) != addressOf(hub) {
			link.reconnect(peer.Reconnect)
			if s.machine.source == old.Endpoint && shareKey(old.Fingerprint, hub.Fingerprint) {
				s.machine.source = hub.Endpoint // The same hub may go on changing the settings.
			}
			delete(s.held, hub.Name)
		}
	})
	for _, old := range before {
		if byName(m.hubs, old.Name) == nil {
			delete(s.held, old.Name)
			if link, _ := s.gateway.Hub(old.Name); link != nil {
				link.follow(nil, report{})
			}
		}
	}
	if !slices.Equal(addressesOf(before), addressesOf(m.hubs)) {
		s.publish() // The next epoch must start with the report.
	}
}

func (s *Site) eachHub(visit func(*config.Peer, *Link, *tunnel.Peer)) {
	for i := range s.effect.hubs {
		if link, peer := s.gateway.Hub(s.effect.hubs[i].Name); link != nil {
			visit(&s.effect.hubs[i], link, peer)
		}
	}
}

// noHubReached starts the reason for which settings are abandoned.
const noHubReached = "no hub was reached: "

func oneLine(err error) string {
	return strings.NewReplacer("tunnel: ", "", "\n", "; ").Replace(err.Error())
}

// isUp reports whether a hub has accepted the site's connection.
func (s *Site) isUp(name string) bool {
	link, peer := s.gateway.Hub(name)
	return link != nil && peer.Status().Connected && link.isAccepted()
}

func (s *Site) observe() (o observation) {
	var failures []string
	s.eachHub(func(hub *config.Peer, _ *Link, peer *tunnel.Peer) {
		t := peer.Status()
		if s.isUp(hub.Name) {
			o.up = true
			o.rtt = t.RTT
		}
		o.answered = o.answered || t.Answered || t.Connected
		why := hub.Endpoint + ": no answer"
		if t.Attempts > 0 && t.LastError != nil {
			why = oneLine(t.LastError)
		}
		failures = append(failures, why)
	})
	o.failure = noHubReached + strings.Join(failures, "; ")
	return o
}

func (s *Site) record() record {
	m := &s.machine
	file := fileHubs(s.local)
	r := record{Local: file.hash(), Source: m.source, Good: textOf(m.good), Routes: s.accepted}
	r.Version = recordFormat.Version // The result is compared with the record that Open has read.
	if s.learned != nil {
		r.File = file
		r.Learned = s.learned
	}
	if m.phase != phaseRefused { // The hub sends refused settings again after a restart.
		r.Next = textOf(m.next)
		r.Why = m.why
	}
	if s.saved.Next == r.Next && r.Next != "" && s.saved.Why != "" {
		r.Why = s.saved.Why // A repeated trial does not wear the disk.
	}
	return r
}

// save writes the record if it has changed.
func (s *Site) save() error {
	r := s.record()
	if reflect.DeepEqual(r, s.saved) {
		return nil
	}
	if err := r.save(s.path); err != nil {
		return err
	}
	s.saved = r
	return nil
}
