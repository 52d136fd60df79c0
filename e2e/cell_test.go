package e2e

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A cell is one benchmark case: a workload that runs over one rival in its own lab.
type cell struct {
	Workload string `json:"workload"`
	Rival    string `json:"way"`

	length   time.Duration // length defaults to the workload's length.
	delay    time.Duration // delay is the WAN's one-way delay.
	config   string        // config holds extra top-level lines for sheaf's configuration.
	captures string        // captures is an optional directory for LAN and WAN captures.
}

func (c cell) String() string {
	if c.delay > 0 {
		return fmt.Sprintf("%s,%s,%v", c.Workload, c.Rival, 2*c.delay)
	}
	return c.Workload + "," + c.Rival
}

// A cost is the result of a cell, measured after all clients have connected. It counts IP bytes at the WAN
// interface of the clients' gateway. Up is towards the broker.
type cost struct {
	cell
	Seconds     float64 `json:"seconds"`
	Delivered   int     `json:"delivered"` // messages, answers to pings, or kB of bulk
	BytesUp     uint64  `json:"bytes_up"`
	BytesDown   uint64  `json:"bytes_down"`
	PacketsUp   uint64  `json:"packets_up"`
	PacketsDown uint64  `json:"packets_down"`
	Each        float64 `json:"bytes_per_delivery,omitempty"` // This counts both ways. It is zero with offloads.
	P50         float64 `json:"p50_ms,omitempty"`             // from publisher to subscriber, or from ping to answer
	P99         float64 `json:"p99_ms,omitempty"`
	Processor   float64 `json:"processor_seconds"` // This is the CPU time of all the rival's processes.
	Memory      int     `json:"resident_bytes"`    // This is their total RSS at the end.

	until []uint64 // until[i] is the total of bytes in both directions after i seconds.
}

func (c *cost) bytes() float64 { return float64(c.BytesUp + c.BytesDown) }

// aDay extrapolates the traffic to megabytes per day.
func (c *cost) aDay() float64 { return c.bytes() / c.Seconds * 86400 / 1e6 }

// megabits returns the rate of a bulk transfer in Mbit/s.
func (c *cost) megabits() float64 { return float64(c.Delivered) * 8 / 1000 / c.Seconds }

func (c *cost) String() string {
	return fmt.Sprintf("%v: %d delivered in %.0f s; up %d packets %d bytes, down %d packets %d bytes: %.2f bytes each; p50 %.2f ms, p99 %.2f ms; %.3f CPU seconds",
		c.cell, c.Delivered, c.Seconds, c.PacketsUp, c.BytesUp, c.PacketsDown, c.BytesDown, c.Each, c.P50, c.P99, c.Processor)
}

// measure runs the cell as a subtest. The subtest fails, and measure returns nil, if a message is lost,
// duplicated, reordered or corrupted.
func (c cell) measure(t *testing.T) (m *cost) {
	if !t.Run(c.String(), func(t *testing.T) { m = c.run(t) }) {
		return nil
	}
	return m
}

// measureTogether measures cells at the same time, and leaves out those that fail.
func measureTogether(t *testing.T, cells []cell) []*cost {
	costs := make([]*cost, len(cells))
	var all sync.WaitGroup
	for i, c := range cells {
		all.Go(func() { costs[i] = c.measure(t) })
	}
	all.Wait()
	return slices.DeleteFunc(costs, func(m *cost) bool { return m == nil })
}

// building serialises the creation of labs. Creating dozens at once would starve the running tests of CPU.
var building sync.Mutex

// build makes the cell's lab, with its broker.
func (c cell) build(t *testing.T) *lab {
	building.Lock()
	defer building.Unlock()
	l := newLab(t, 2)
	l.hush()
	if workloadNamed(c.Workload).offloads {
		l.enableOffloads()
	}
	if c.delay > 0 {
		l.relay(wire{Delay: c.delay})
	}
	switch workloadNamed(c.Workload).protocol {
	case "mqtt":
		l.broker().mosquitto()
	case "nats":
		l.broker().nats("-c", l.writeLines("hub.conf", "leafnodes { port: 7422 }"))
	case "redis":
		l.broker().redis()
	case "amqp":
		l.broker().rabbitmq()
	}
	return l
}

// hush suppresses ARP and all IPv6 on the WAN. This background traffic would add as much to the interface
// counters as an idle tunnel does.
func (l *lab) hush() {
	l.t.Helper()
	l.wan.sysctl("net.ipv6.conf.all.disable_ipv6=1")
	for i, s := range l.sites {
		o := l.sites[1-i]
		s.gw.run("nft", "table ip6 hush { chain out { type filter hook output priority 0; oifname wan0 drop; }; }")
		s.gw.ip(fmt.Sprintf("neigh replace %s dev wan0 nud permanent lladdr %s", o.wan4, o.wanDevice().HardwareAddr))
	}
}

func (c cell) run(t *testing.T) *cost {
	w, r := workloadNamed(c.Workload), rivalNamed(c.Rival)
	c.length = cmp.Or(c.length, w.length)
	l := c.build(t)
	processes := r.join(l, c)
	if c.captures != "" {
		defer c.keep(l.clients().captureOn("lan0", 1600), l.broker().captureOn("lan0", 1600), l.clients().captureOn("wan0", 1600))
	}
	a := playing{Workload: w.name, For: c.length, First: l.clients().host4, Server: l.broker().host4, Broker: l.broker().host4, BrokerNS: l.broker().lan.ns}
	if r.only != "" {
		a.Server = nearBroker
	}
	clients := l.clients().lan.help("play", a)
	// Allow time for the last ACKs, both after connecting and after the workload.
	settle := 500*time.Millisecond + 4*c.delay
	if w.sparse() || c.Rival == "metered" {
		settle += 3 * time.Second
	}
	time.Sleep(settle)

	m := &cost{cell: c, Seconds: c.length.Seconds()}
	processor := func() (sum time.Duration) {
		for _, p := range processes {
			sum += p.processor()
		}
		return sum
	}
	before := processor()
	sent0, got0 := l.clients().wanCount()
	read := func() uint64 {
		sent, got := l.clients().wanCount()
		up, down := sent.sub(sent0), got.sub(got0)
		m.BytesUp, m.PacketsUp, m.BytesDown, m.PacketsDown = up.bytes, up.packets, down.bytes, down.packets
		return up.bytes + down.bytes
	}
	m.until = []uint64{0}
	start := time.Now()
	fmt.Fprintln(clients.stdin)
	if w.bulk {
		m.Delivered = l.download(c.length) / 1000
		m.Seconds = time.Since(start).Seconds()
	}
	for at := time.Second; at <= c.length; at += time.Second {
		sleepUntil(start.Add(at))
		m.until = append(m.until, read())
	}
	clients.waitReady()
	if w.protocol != "" {
		time.Sleep(settle)
	}
	read()
	m.Processor = (processor() - before).Seconds()
	for _, p := range processes {
		m.Memory += p.memory()
	}

	var p played
	clients.finish(&p)
	if len(p.Faults) > 0 {
		t.Error(tail(strings.Join(p.Faults, "\n"), 5))
	}
	m.P50, m.P99 = ms(p.Latency.P50), ms(p.Latency.P99)
	m.Delivered += p.Latency.N
	if m.Delivered > 0 && !w.offloads {
		m.Each = m.bytes() / float64(m.Delivered)
	}
	t.Log(m)
	return m
}

// keep ends captures and puts them into the cell's folder.
func (c cell) keep(captures ...*capture) {
	for _, f := range captures {
		if err := os.WriteFile(filepath.Join(c.captures, c.String()+","+filepath.Base(f.path)), f.bytes(), 0o644); err != nil {
			f.t.Error(err)
		}
	}
}

// download sends random data to the clients' site for the given time, and returns the byte count once all has
// arrived. iperf3 is unsuitable because it repeats one block, which sheaf would compress.
func (l *lab) download(length time.Duration) int {
	t := l.t
	t.Helper()
	var server net.Listener
	err := l.broker().lan.inside(func() (err error) {
		server, err = net.Listen("tcp", l.broker().host4.String()+":0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	sent := make(chan int64, 1)
	go func() {
		defer close(sent)
		if conn, err := server.Accept(); err == nil {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(length))
			n, _ := io.Copy(conn, rand.NewChaCha8([32]byte{})) // until the deadline
			sent <- n
		}
	}()
	conn, err := l.clients().lan.dial(l.clients().host4)(t.Context(), "tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(length + time.Minute))
	n, err := io.Copy(io.Discard, conn)
	if err != nil || n != <-sent {
		t.Fatalf("the download broke off after %d bytes: %v", n, err)
	}
	return int(n)
}
