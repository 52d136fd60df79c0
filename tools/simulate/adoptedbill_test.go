//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

const (
	gapsPerHour = 10
	// restartLength is how long a broker that restarts does not listen.
	restartLength = 500 * ms
	// copyDelay is how long the hub's copy of a renewed certificate lags behind the broker's restart. That is the
	// longest time that "sheaf up --certificates" takes to notice the files.
	copyDelay = 2 * sec
)

// TestBenchBillsOfAdoptedSites is part of make bench-bills. It simulates a day of TLS devices on a cellular link with
// gaps, with and without a renewal and two further restarts of their broker. Its subtests are named adopted-LOAD.
func TestBenchBillsOfAdoptedSites(t *testing.T) {
	if !*runBills {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	s, table := newSimulator(t), &results.Table{}
	for _, load := range []sites.Load{sites.LoadNamed("5x10s"), sites.LoadNamed("idle30")} {
		t.Run("adopted-"+load.Name, func(t *testing.T) {
			price := func(column string, d adoptedDay) dayBill {
				b := s.simulateAdoptedDay(t, column, d)
				table.Set(load.Title, column, results.Figure(b.month))
				return b
			}
			plain := price("TLS without sheaf", adoptedDay{load: load, isPlain: true, isEventful: true})
			calm := price("adopted, only the gaps", adoptedDay{load: load})
			eventful := price("adopted", adoptedDay{load: load, isEventful: true})
			atMost(t, "share of the messages that are missing", max(calm.missing, eventful.missing), max(plain.missing, mostMissing))
			if load.Idle {
				atMost(t, "share of the bill without sheaf", eventful.month/plain.month, 0.1)
			} else {
				atMost(t, "multiple of the bill with only the gaps", eventful.month/calm.month, 1.1)
			}
		})
	}
	fmt.Printf("MB a month, from simulated days.\n\n%v\n", table)
	if *billsPage == "" || t.Failed() {
		return
	}
	if err := table.Publish(*billsPage, "adopted-bills"); err != nil {
		t.Error(err)
	}
}

// An adoptedDay describes a day of a site whose devices use TLS.
type adoptedDay struct {
	load    sites.Load
	isPlain bool
	// isEventful adds the renewal and the restarts.
	isEventful bool
}

// A dayBill is the result of an adoptedDay.
type dayBill struct {
	month float64 // month is in MB.
	// missing is the share of the messages that did not arrive. Commands are lost while a device is away.
	missing float64
}

// A dayRun is the state of a simulated adoptedDay.
type dayRun struct {
	adoptedDay
	test    testing.TB
	w       *world
	counter *messageCounter
	ca      *certtest.CA
	// hubsCopy names the files from which the hub reads the broker's certificate.
	hubsCopy brokerCertificate
	broker   restartingBroker
	items    itemisation // The world's mutex guards items. It is zero outside the counted day.
}

var dayBroker = brokerSpec{TLS: tlsEndsAtSite}.address()

// simulateAdoptedDay does not count the bytes that are sent into a gap.
func (s *simulator) simulateAdoptedDay(t *testing.T, name string, d adoptedDay) (b dayBill) {
	r := &dayRun{adoptedDay: d, test: t, counter: &messageCounter{waiting: map[string]bool{}}}
	p := scripted(number(t, "SEED", 0), newLink(sites.RTT, 10e6))
	p.profile, p.ownBroker, p.setUp = config.ProfileMetered, true, r.setUp
	p.nat = nat{timeout: sites.Cellular.NATTimeout, beyondLink: true}
	p.link.Loss, p.link.Delay, p.link.Tail = sites.Cellular.Loss, sites.LeastDelay, sites.Cellular.Jitter
	p.plain, p.adopts, p.configure = d.isPlain, true, r.configure
	p.split, p.draining = new(config.Split), drainLimit
	p.billed = func(packet *transit) {
		if packet.copies > 0 {
			r.items.add(packet)
		}
	}
	var items itemisation
	p.script = func(*world) { items = r.run() }
	s.check(t, p)
	for _, item := range items.items {
		b.month += sites.Monthly(float64(item.bytes), items.period)
	}
	b.missing = r.counter.missing()
	t.Logf("%s: %.2f MB a month, %d connections, and %.2f %% of the messages are missing:%v", name, b.month, r.broker.accepted, 100*b.missing, items)
	return b
}

// setUp creates the networks at both ends, and starts the broker.
func (r *dayRun) setUp(w *world) {
	r.w, r.ca = w, certtest.NewCA(r.test, "CA")
	devices, centre := newLAN(w.sites[0]), newLAN(w.sites[1])
	if r.isPlain {
		devices.route, centre.route = w.sites[0].toGateway, w.sites[1].toGateway
	} else {
		newSiteRouter(devices, centre, false).onInstall = func() {}
		w.sites[1].lanHost = centre.boot(relayAddr(false))
	}
	leaf := r.issue()
	r.copyToHub(leaf)
	r.broker.machine, r.broker.counter = centre.boot(dayBroker.Addr()), r.counter
	r.broker.start(leaf)
}

// issue returns a certificate for the broker with a new key.
func (r *dayRun) issue() tls.Certificate {
	return r.ca.Issue(r.test, certtest.Leaf{Name: brokerName, Hosts: []string{brokerName}, Until: time.Now().AddDate(0, 3, 0)})
}

func (r *dayRun) copyToHub(leaf tls.Certificate) {
	r.hubsCopy.file, r.hubsCopy.keyFile = certtest.Write(r.test, r.w.dir, "broker", leaf)
}

func (r *dayRun) configure(s *site, c *engine.Config) {
	if !s.isHub {
		c.SettingsFrom, c.Peers[0].Allowed = c.Peers[0].Name, subnets(2) // The site has no route to the broker.
		return
	}
	c.Sites = &config.Sites{Adopt: []string{dayBroker.String()}}
	c.TUN = &config.TUN{Address: engine.Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/24")}}}
	c.Adoptions = r.hubsCopy.adoptions(dayBroker, tlsEndsAtSite)
}

// run returns the packets of the day, which begins an hour after the start.
func (r *dayRun) run() (items itemisation) {
	w := r.w
	ctx, switchOff := context.WithCancel(w.ctx)
	var running sync.WaitGroup
	w.sleepUntil(minute) // The site has its rules by then.
	r.switchOn(ctx, &running)
	r.scheduleGaps()

	w.sleepUntil(settling)
	w.locked(func() { r.items = itemisation{day, map[string]tally{}} })
	if r.isEventful {
		r.renewAndRestart()
	}
	w.sleepUntil(settling + day)
	w.locked(func() { items, r.items = r.items, itemisation{} })

	switchOff()
	running.Wait()
	r.broker.stop()
	r.broker.machine.powerOff()
	return items
}

// scheduleGaps puts one gap into each tenth of an hour. They depend only on the seed. Most are short, and some outlast
// the devices' keepalives.
func (r *dayRun) scheduleGaps() {
	const slot, longest = time.Hour / gapsPerHour, 2 * minute
	random := rand.New(rand.NewPCG(r.w.plan.seed, 5))
	for at := settling; at < settling+day; at += slot {
		length := between(random, 3*sec, oneOf(random, 15*sec, 45*sec, longest))
		r.w.schedule(fault{kindNamed("blackout"), at + between(random, 0, slot-longest), length, 0, 1})
	}
}

// renewAndRestart renews the certificate as certbot and its hook do, and later restarts the broker twice more.
func (r *dayRun) renewAndRestart() {
	r.w.sleepUntil(settling + 2*time.Hour)
	leaf := r.issue()
	r.broker.restart(leaf)
	time.Sleep(copyDelay)
	r.copyToHub(leaf)
	for _, at := range []time.Duration{9*time.Hour + 100*sec, 16*time.Hour + 200*sec} {
		r.w.sleepUntil(settling + at)
		r.broker.restart(leaf)
	}
}

// switchOn starts the devices and their messages, which run until ctx ends.
func (r *dayRun) switchOn(ctx context.Context, running *sync.WaitGroup) {
	start := r.w.now()
	m := &month{Load: r.load, w: r.w, counter: r.counter}
	m.tls = &tls.Config{
		ServerName:         brokerName,
		CurvePreferences:   []tls.CurveID{tls.X25519}, // Go's post-quantum key share would inflate the handshake.
		InsecureSkipVerify: true,                      // The CA expires during the day.
	}
	for i, schedule := range r.load.Schedules(sites.Warmup) {
		client, readings := m.newDevice(i), r.load.Readings(i)
		running.Go(func() {
			sleep(ctx, schedule.Connect)
			r.runDevice(ctx, i, client)
		})
		if !r.load.Idle {
			running.Go(func() {
				m.repeat(ctx, start+schedule.First, func() { client.outbox <- r.counter.next(readings, r.load.QoS) })
			})
		}
	}
	if commands := r.load.Commands(); r.load.Idle {
		running.Go(func() {
			m.repeat(ctx, start+sites.Warmup, func() { r.broker.command(r.counter.next(commands, r.load.QoS)) })
		})
	}
}

// runDevice is [thriftyClient.run] on a machine of its own.
func (r *dayRun) runDevice(ctx context.Context, number int, client *thriftyClient) {
	const firstPort, ports = 2000, 2000 // Each attempt has a port of its own.
	m := r.w.sites[0].lan.boot(lanAddr(0, number, false))
	defer m.powerOff()
	for dials := 0; ctx.Err() == nil; dials++ {
		if conn, err := m.dialWithin(ctx, 30*sec, uint16(firstPort+number*ports+dials%ports), dayBroker); err == nil {
			client.serve(ctx, conn)
		}
		sleep(ctx, sec)
	}
}

// A restartingBroker runs a [thriftyBroker] with TLS as a process that can be replaced.
type restartingBroker struct {
	machine *machine
	counter *messageCounter

	mu       sync.Mutex // mu guards the remaining fields.
	process  *thriftyBroker
	listener *tcpListener
	sockets  map[net.Conn]bool
	accepted int
}

func (b *restartingBroker) start(leaf tls.Certificate) {
	process := &thriftyBroker{counter: b.counter, clients: map[string]io.Closer{}, subscribers: map[string]io.Writer{}}
	process.tls = &tls.Config{Certificates: []tls.Certificate{leaf}, CurvePreferences: []tls.CurveID{tls.X25519}}
	listener := b.machine.listen(dayBroker.Port(), func(io.Closer) {})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.process, b.listener, b.sockets = process, listener, map[net.Conn]bool{}
	go func() {
		for socket, err := listener.AcceptTCP(); err == nil; socket, err = listener.AcceptTCP() {
			go b.serve(process, socket)
		}
	}()
}

func (b *restartingBroker) serve(process *thriftyBroker, socket net.Conn) {
	b.mu.Lock()
	b.sockets[socket] = true
	b.accepted++
	b.mu.Unlock()
	process.serve(socket)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.sockets, socket)
}

// stop closes the sockets as the broker's exit does.
func (b *restartingBroker) stop() {
	b.mu.Lock()
	listener, sockets := b.listener, b.sockets
	b.sockets = map[net.Conn]bool{}
	b.mu.Unlock()
	listener.Close()
	for socket := range sockets {
		socket.Close()
	}
}

func (b *restartingBroker) restart(leaf tls.Certificate) {
	b.stop()
	time.Sleep(restartLength)
	b.start(leaf)
}

func (b *restartingBroker) command(p *packets.PublishPacket) {
	b.mu.Lock()
	process := b.process
	b.mu.Unlock()
	process.command(p)
}
