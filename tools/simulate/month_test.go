//go:build linux

package simulate

import (
	"cmp"
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

var monthsPage = flag.String("months.page", "", "a Markdown page whose data file and tables TestBenchMonths updates")

// A way is how a site reaches its broker. Its value is the heading of a column in the data files.
type way string

const (
	plainWay  way = "plain"
	bridgeWay way = "mosquitto bridge"
	packetWay way = "packet mode"
	splitWay  way = "split mode"
)

const (
	day = 24 * time.Hour
	// settling is the time from a gateway's first start to the day that is counted.
	settling = time.Hour
	// liveTolerance is the share by which the simulation may differ from a live run.
	liveTolerance = 0.15
	// mostMissing is the share of the messages that a bill may leave out. Commands are lost while a
	// client is away, and so is what a device holds when its power fails.
	mostMissing = 0.03
)

// TestBenchMonths is the second half of make bench-sites. It simulates a day of each case, and fails if
// split mode misses its limit, or if the simulation differs from the live run of the first half.
// It simulates the same three minutes for that, without the outages. On a lossy link, a few losses decide
// such a short measurement, so that row is compared with the range of the simulation's first hour.
func TestBenchMonths(t *testing.T) {
	if *monthsPage == "" {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	live, err := results.Read(filepath.Join(filepath.Dir(*monthsPage), "data", "conditions.csv"))
	if err != nil {
		t.Fatal(err)
	}
	s, table := newSimulator(t), &results.Table{}
	for _, c := range sites.Cases {
		t.Run(c.Name(), func(t *testing.T) {
			bills := map[way]monthBill{}
			for _, way := range []way{plainWay, bridgeWay, packetWay, splitWay} {
				bills[way] = s.simulateMonth(t, c, way, number(t, "SEED", 0))
				table.Set(c.Title(), string(way), results.Figure(bills[way].month))
			}
			atMost(t, "MB a month in split mode", bills[splitWay].month, cmp.Or(c.Limit, bills[plainWay].month))
			if !c.Live {
				return
			}
			for _, way := range []way{plainWay, bridgeWay, packetWay, splitWay} {
				measured, err := strconv.ParseFloat(live.Get(c.Title(), string(way)), 64)
				if err != nil {
					t.Fatalf("%s has no live figure: %v", way, err)
				}
				deviation := bills[way].deviation(measured)
				table.Set(c.Title(), "simulation's error in % for "+string(way), fmt.Sprint(int(math.Round(100*deviation))))
				atMost(t, "difference from the live run for "+string(way), math.Abs(deviation), liveTolerance)
			}
		})
	}
	fmt.Printf("MB a month, from a simulated day.\n\n%v\n", table)
	if err := table.Publish(*monthsPage, "months"); err != nil {
		t.Error(err)
	}
}

// The sites with one device have few enough messages for a whole day in every run of CI.
func TestMonthOfOneDevice(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range sites.Cases {
		if c.Load.Devices > 1 {
			continue
		}
		t.Run(c.Name(), func(t *testing.T) {
			limit := c.Limit
			if limit == 0 {
				limit = s.simulateMonth(t, c, plainWay, number(t, "SEED", 0)).month
			}
			atMost(t, "MB a month", s.simulateMonth(t, c, splitWay, number(t, "SEED", 0)).month, limit)
		})
	}
}

// A monthBill is what a site pays, in MB a month.
type monthBill struct {
	// samples are scaled from periods as long as a live run, which have no events. The first is the period that
	// a live run counts. A lossy link has further ones, because a few random losses decide each figure.
	samples []float64
	month   float64     // month is scaled from a whole day.
	items   itemisation // items divides that day's packets by kind.
}

// deviation returns the share by which the samples exceed a live figure. It is 0 if their range includes that figure.
func (b monthBill) deviation(live float64) float64 {
	nearest := min(max(live, slices.Min(b.samples)), slices.Max(b.samples))
	return nearest/live - 1
}

func TestMonthBillDeviation(t *testing.T) {
	b := monthBill{samples: []float64{150, 100, 200}}
	for live, want := range map[float64]float64{80: 0.25, 100: 0, 200: 0, 400: -0.5} {
		if got := b.deviation(live); got != want {
			t.Errorf("the deviation from %v is %v, want %v", live, got, want)
		}
	}
}

// A month is the state of one simulated site.
type month struct {
	sites.Case
	way     way
	w       *world
	tls     *tls.Config // tls serves both ends of a bridge, and is otherwise nil.
	counter *messageCounter
	sources []sites.Source
	// unbilled counts the bytes that were sent while the link was down.
	unbilled int
	items    itemisation // The world's mutex guards items. It is zero outside the counted day.
}

func (s *simulator) simulateMonth(t *testing.T, c sites.Case, way way, seed uint64) (b monthBill) {
	m := &month{Case: c, way: way, counter: &messageCounter{waiting: map[string]bool{}}}
	for i := range c.Load.Devices {
		m.sources = append(m.sources, c.Load.Readings(i))
	}
	if way == bridgeWay {
		m.tls = &tls.Config{
			Certificates:       []tls.Certificate{certtest.NewCA(t, "authority").Issue(t, certtest.Leaf{Hosts: []string{"broker"}})},
			CurvePreferences:   []tls.CurveID{tls.X25519}, // Go's post-quantum key share would inflate the handshake.
			InsecureSkipVerify: true,                      // The certificate is not valid in virtual time.
		}
	}
	p := scripted(seed, newLink(sites.RTT, 10e6))
	p.profile, p.ownBroker = "metered", true
	p.nat, p.link.Loss = nat{timeout: c.Condition.NATTimeout, beyondLink: true}, c.Condition.Loss
	if jitter := c.Condition.Jitter; jitter > 0 {
		p.link.Delay, p.link.Tail = sites.LeastDelay, jitter
	}
	p.billed = func(t *transit) { m.items.add(t) }
	p.plain = way == plainWay || way == bridgeWay
	if way == splitWay {
		p.split = &config.Split{}
		p.configure = m.configure
	}
	p.script = func(w *world) {
		m.w = w
		b = m.run()
	}
	s.check(t, p)
	if missing := m.counter.missing(); missing > mostMissing {
		t.Errorf("%s: %.1f %% of the messages did not arrive", way, 100*missing)
	}
	t.Logf("%s: %.1f MB a month in short periods and %.2f over a day; %.2f %% of the messages are missing", way, b.samples, b.month, 100*m.counter.missing())
	return b
}

// configure applies the case's settings, as "sheaf set --site" does. The hub takes over the heartbeat.
func (m *month) configure(s *site, c *engine.Config) {
	c.Split = &config.Split{Heartbeat: optional(m.Settings.Heartbeat)}
	if !s.isHub {
		c.Split.Window, c.Split.ConfirmWindow = optional(m.Settings.Window), optional(m.Settings.Window)
	}
}

// optional returns the value of a key that is left out if it is zero.
func optional(d time.Duration) config.Duration { return config.Duration{Duration: d, Set: d > 0} }

func (m *month) run() (b monthBill) {
	w := m.w
	broker := &thriftyBroker{counter: m.counter, tls: m.tls, clients: map[string]io.Closer{}, subscribers: map[string]io.Writer{}}
	listener := w.sites[1].hosts.listen(ports[tunnel.ClassMessages], func(io.Closer) {})
	defer listener.Close()
	go broker.run(listener)
	if m.Condition.BlocksUDP {
		_, remove := w.installFirewall(2 * time.Hour) // RFC 5382 asks for that timeout.
		defer remove()
	}
	m.train()

	start := w.now()
	commands, stopCommands := context.WithCancel(w.ctx)
	defer stopCommands()
	if m.Load.Idle {
		source := m.Load.Commands()
		go m.repeat(commands, start+sites.Warmup*9/10, func() { broker.command(m.counter.next(source, m.Load.QoS)) })
	}
	switchOff := m.switchOn(start)
	time.Sleep(m.Load.Warmup(sites.Warmup))
	sample := func() { b.samples = append(b.samples, sites.Monthly(w.bytesDuring(sites.Counted), sites.Counted)) }
	sample()
	for m.Condition.Loss > 0 && w.now()+sites.Counted <= settling {
		sample()
	}

	w.sleepUntil(settling)
	before := read(w, &w.offered)
	length := cmp.Or(m.Length, day)
	w.locked(func() { m.items = itemisation{length, map[string]tally{}} })
	events := m.Condition.Outages + m.Condition.PowerCuts
	for i := range events {
		// The events are spread over the day, and meet the devices' intervals at different points.
		w.sleepUntil(settling + day*time.Duration(2*i+1)/time.Duration(2*events) + time.Duration(i)*3700*ms)
		if i >= m.Condition.PowerCuts {
			m.whileDown(sites.OutageLength, func() {})
			continue
		}
		m.cutPower(switchOff)
		switchOff = m.switchOn(start)
	}
	w.sleepUntil(settling + length)
	b.month = sites.Monthly(float64(read(w, &w.offered)-before-m.unbilled), length)
	w.locked(func() { b.items, m.items = m.items, itemisation{} })
	switchOff()
	return b
}

func (m *month) newClient(id string, keepalive time.Duration, topics ...string) *thriftyClient {
	const stored = 1000 // mosquitto stores that many messages by default.
	return &thriftyClient{w: m.w, id: id, keepalive: keepalive, topics: topics, tls: m.tls, counter: m.counter, outbox: make(chan *packets.PublishPacket, stored)}
}

// train waits for the gateways to connect, and sends the messages from which their compression learns.
func (m *month) train() {
	if m.w.plan.plain {
		return
	}
	m.w.await("a connection", recoveryLimit, func() bool { return m.w.sites[0].status().Up })
	if m.Load.Idle {
		return
	}
	ctx, cancel := context.WithCancel(m.w.ctx)
	defer cancel()
	trainer := m.newClient(sites.ClientID(m.Load.Devices), minute)
	go trainer.run(ctx)
	for i := range sites.Training {
		trainer.outbox <- m.counter.next(m.sources[i%len(m.sources)], 0)
		time.Sleep(sites.TrainingInterval)
	}
	m.w.await("the training messages", recoveryLimit, func() bool { return m.counter.missing() == 0 })
}

// switchOn starts the site's devices, and its bridge if it has one. Their messages keep to the
// schedule of a warm-up that began at start.
func (m *month) switchOn(start time.Duration) (switchOff func()) {
	ctx, cancel := context.WithCancel(m.w.ctx)
	var running sync.WaitGroup
	var bridge *thriftyClient
	switch {
	case m.way == bridgeWay:
		bridge = m.newClient("works-2", sites.BridgeKeepalive, allCommands)
	case m.Settings.Stores:
		bridge = m.newClient("works-2", sites.StoringKeepalive, allCommands)
	}
	if bridge != nil {
		running.Go(func() { bridge.run(ctx) })
	}
	for i, schedule := range m.Load.Schedules(sites.Warmup) {
		running.Go(func() {
			sleep(ctx, schedule.Connect)
			client := bridge
			if client == nil {
				client = m.newDevice(i)
				running.Go(func() { client.run(ctx) })
			}
			if !m.Load.Idle {
				m.repeat(ctx, start+schedule.First, func() { client.outbox <- m.counter.next(m.sources[i], m.Load.QoS) })
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (m *month) newDevice(i int) *thriftyClient {
	if m.Load.Idle {
		return m.newClient(sites.ClientID(i), m.Load.Keepalive(i), sites.CommandTopic(i))
	}
	return m.newClient(sites.ClientID(i), m.Load.Keepalive(i))
}

// repeat calls f at first and after each of the load's intervals, except at the times that have passed.
func (m *month) repeat(ctx context.Context, first time.Duration, f func()) {
	for at := first; ctx.Err() == nil; at += m.Load.Interval {
		if at >= m.w.now() && sleep(ctx, at-m.w.now()) {
			f()
		}
	}
}

// whileDown takes the link down for d, and calls f at the beginning of that time.
func (m *month) whileDown(d time.Duration, f func()) {
	w := m.w
	end, before := w.now()+d, read(w, &w.offered)
	w.strike("blackout", 0, d)
	f()
	w.sleepUntil(end)
	m.unbilled += read(w, &w.offered) - before
}

// cutPower stops the site's devices and its gateway, and starts the gateway again.
func (m *month) cutPower(switchOff func()) {
	site, hasGateway := m.w.sites[0], !m.w.plan.plain
	m.whileDown(sites.PowerCutLength, func() {
		if hasGateway {
			site.stop(true)
		}
		switchOff()
	})
	time.Sleep(ms) // The blackout ends.
	if hasGateway {
		m.w.strike("address-change", 0, 0)
		site.start()
	}
}
