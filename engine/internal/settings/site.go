package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// pollInterval is how often the connections are observed while there are unconfirmed settings.
const pollInterval = time.Second

// A Gateway is what a Site controls.
type Gateway interface {
	// Apply puts a configuration into effect. After an error it may be in effect in part.
	Apply(*config.Config) error
	// Hub returns the link and the tunnel of a peer, or nil and nil.
	Hub(name string) (*Link, *tunnel.Peer)
}

// A Site applies the settings of its hubs to a gateway. The lock that is given to Run must be held for
// every other method but Status.
type Site struct {
	host    func() Host
	log     *slog.Logger
	path    string
	gateway Gateway
	woken   chan struct{}
	status  atomic.Pointer[status.Settings]

	local   *config.Config
	machine machine
	saved   record
	// applied is the document that the gateway has, and effect its result.
	applied *Document
	effect  merged
	// held has the settings that the site has declined, by the name of the hub that still has them.
	held   map[string]ID
	logged report
}

// Open reads the stored settings of a site whose configuration has settings_from. The site can be used
// even after an error, and then starts from its configuration alone.
func Open(local *config.Config, host func() Host, log *slog.Logger) (*Site, error) {
	s := &Site{host: host, log: log, path: recordPath(local), local: local, woken: make(chan struct{}, 1), held: map[string]ID{}}
	r, err := loadRecord(s.path)
	s.machine = machine{good: documentOf(r.Good), next: documentOf(r.Next), source: r.Source}
	if r.Next != "" { // Whatever ended the last run may have been caused by these settings.
		s.machine.enter(time.Now(), phaseFellBack, cmp.Or(r.Why, "the site restarted while it was trying them"))
	}
	if r.Version != 0 && r.Local != hashLocalHubs(local) {
		s.forgetHubs()
	}
	s.saved = r
	if r.Version == 0 {
		s.saved = s.record() // There is nothing to write yet.
	}
	s.applied, s.effect = s.machine.good, s.mergeValid(local, s.machine.good)
	if _, unfit := config.NewPeerIndex(s.effect.Config, tunnel.Fingerprint{}); unfit != nil {
		err = fmt.Errorf("%s does not fit the configuration: %w", s.path, unfit)
		s.machine, s.applied, s.effect = machine{}, nil, s.mergeValid(local, nil)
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
	s.publish()
}

// Reload replaces the site's own configuration. The function reload gets it with the hub's settings, and
// reports whether it has applied them.
func (s *Site) Reload(local *config.Config, reload func(*config.Config) bool) {
	before, machine := s.local, s.machine
	d := s.applied
	s.local = local
	if hashLocalHubs(local) != hashLocalHubs(before) {
		s.forgetHubs()
		d = s.machine.good
	}
	m := s.mergeValid(local, d)
	if !reload(m.Config) {
		s.local, s.machine = before, machine
		return
	}
	s.adopt(d, m)
	if s.machine.phase == phaseRefused { // The operator may have removed the cause.
		s.machine.enter(time.Now(), phaseTrying, "")
	}
	s.wake()
}

func hashLocalHubs(c *config.Config) string {
	hubs, _ := localHubs(c)
	return newDocument([]byte(strings.Join(addressesOf(hubs), "\n"))).id.String()
}

// forgetHubs returns to the hubs of the site's own file, because somebody has edited them. That is how
// an operator recovers a site that has missed a move. The next hub that it reaches becomes the source.
func (s *Site) forgetHubs() {
	var good *Document
	if s.machine.good != nil {
		table, _ := s.machine.good.decode()
		table.Hubs, table.Serial = nil, 0
		good = Encode(table, nil)
	}
	s.machine = machine{good: good, rtt: s.machine.rtt}
}

// mergeValid merges a document that has been validated.
func (s *Site) mergeValid(local *config.Config, d *Document) merged {
	table, _ := d.decode()
	return merge(local, table, s.host())
}

// Run follows the hubs until ctx ends. It holds lock while it works.
func (s *Site) Run(ctx context.Context, lock sync.Locker) {
	for {
		var poll <-chan time.Time
		lock.Lock()
		s.step(time.Now())
		if s.machine.next != nil {
			poll = time.After(pollInterval)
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

func (s *Site) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// step gives the machine what the hubs have sent and the state of the connections, and carries out its
// decisions.
func (s *Site) step(now time.Time) {
	m := &s.machine
	if m.phase != phaseTrying { // A trial needs the round trip of the connection that it may end.
		m.step(now, s.observe())
	}
	s.eachHub(func(hub *config.Peer, link *Link, _ *tunnel.Peer) {
		in := link.take()
		if in.hash != (ID{}) && in.hash != s.held[hub.Name] || in.document != nil {
			delete(s.held, hub.Name)
		}
		m.seen(hub.Endpoint, in.hash)
		if in.document != nil && !m.offer(now, hub.Endpoint, in.document) {
			s.held[hub.Name] = in.document.id
			s.log.Warn("keeping the settings of another hub; give all hubs the same [sites] table, and raise its serial", "hub", hub.Name)
		}
	})
	s.apply(now)
	m.step(now, s.observe())
	s.apply(now)
	if err := s.save(); err != nil && m.phase != phaseRefused {
		s.log.Warn("cannot store the hub's settings", "err", err)
	}
	s.publish()
}

// apply gives the gateway the settings that the machine has chosen.
func (s *Site) apply(now time.Time) {
	m := &s.machine
	if m.inUse().ID() == s.applied.ID() {
		return
	}
	if m.phase == phaseTrying {
		err := s.try()
		if err == nil || errors.Is(err, tunnel.ErrClosed) {
			return
		}
		m.refuse(now, err)
		if m.good.ID() == s.applied.ID() {
			return
		}
	}
	if err := s.put(m.good); err != nil && !errors.Is(err, tunnel.ErrClosed) {
		s.log.Error("cannot restore all of the previous settings", "err", err)
	}
}

// try applies new settings, once they are known to be valid and are on the disk.
func (s *Site) try() error {
	if _, err := s.machine.next.decode(); err != nil {
		return err
	}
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
	s.applied, s.effect = d, m
	s.eachHub(func(hub *config.Peer, link *Link, peer *tunnel.Peer) {
		if old := byName(before, hub.Name); old != nil && addressOf(old) != addressOf(hub) {
			link.reconnect(peer.Reconnect)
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

func (s *Site) observe() (o observation) {
	var failures []string
	s.eachHub(func(hub *config.Peer, link *Link, peer *tunnel.Peer) {
		t := peer.Status()
		if t.Connected && link.isAccepted() {
			o.up, o.rtt = true, t.RTT
		}
		o.answered = o.answered || t.Answered || t.Connected
		why := hub.Endpoint + ": no answer"
		if t.Attempts > 0 && t.LastError != nil {
			why = strings.ReplaceAll(strings.TrimPrefix(t.LastError.Error(), "tunnel: "), "\n", "; ")
		}
		failures = append(failures, why)
	})
	o.failure = "no hub was reached: " + strings.Join(failures, "; ")
	return o
}

func (s *Site) record() record {
	m := &s.machine
	r := record{Version: recordVersion, Local: hashLocalHubs(s.local), Source: m.source, Good: textOf(m.good)}
	if m.phase != phaseRefused { // The hub sends refused settings again after a restart.
		r.Next, r.Why = textOf(m.next), m.why
	}
	if s.saved.Next == r.Next && r.Next != "" && s.saved.Why != "" {
		r.Why = s.saved.Why // A repeated trial does not wear the disk.
	}
	return r
}

// save writes the record if it has changed.
func (s *Site) save() error {
	r := s.record()
	if r == s.saved {
		return nil
	}
	if err := r.save(s.path); err != nil {
		return err
	}
	s.saved = r
	return nil
}

func (s *Site) report() report {
	m := &s.machine
	r := report{id: m.newest().ID(), phase: m.phase, why: printable(m.why)}
	if s.applied.ID() == r.id {
		r.kept = s.effect.kept
	}
	return r
}

func (s *Site) ownStatus() *status.Settings {
	if s.machine.newest() == nil {
		return nil
	}
	own := s.report().status()
	if p := s.machine.phase; p == phaseFellBack || p == phaseRefused {
		own.Retry = s.machine.retryAt()
	}
	return own
}

// publish passes the site's state to its hubs, its status and its log.
func (s *Site) publish() {
	own := s.report()
	s.eachHub(func(hub *config.Peer, link *Link, _ *tunnel.Peer) {
		if id, ok := s.held[hub.Name]; ok && id != own.id {
			link.follow(s.wake, report{id: id, phase: phaseHeld})
		} else {
			link.follow(s.wake, own)
		}
	})
	s.status.Store(s.ownStatus())
	if own == s.logged || own.id == (ID{}) {
		return
	}
	s.logged = own
	switch own.phase {
	case phaseCurrent:
		s.log.Info("using the hub's settings", "id", own.id, "kept_local", strings.Join(own.kept.names(), ","))
	case phaseTrying:
		s.log.Info("trying new settings from the hub", "id", own.id)
	case phaseFellBack:
		s.log.Warn("returned to the previous settings", "id", own.id, "why", own.why)
	case phaseRefused:
		s.log.Warn("refused the hub's settings", "id", own.id, "why", own.why)
	}
}
