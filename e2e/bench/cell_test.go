//go:build linux

package bench

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/e2e/internal/lab"
)

// A cell is one benchmark case: a workload that runs over one way in its own lab.
type cell struct {
	Workload string `json:"workload"`
	Way      string `json:"way"`

	length   time.Duration // length defaults to the workload's length.
	delay    time.Duration // delay is the WAN's one-way delay.
	config   string        // config holds extra top-level lines for sheaf's configuration.
	captures string        // captures is an optional directory for LAN and WAN captures.
}

func (c cell) String() string {
	if c.delay > 0 {
		return fmt.Sprintf("%s,%s,%v", c.Workload, c.Way, 2*c.delay)
	}
	return c.Workload + "," + c.Way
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
	CPUTime     float64 `json:"processor_seconds"` // This is the CPU time of all the way's processes.
	Memory      int     `json:"resident_bytes"`    // This is their total RSS at the end.
	Anonymous   int     `json:"anonymous_bytes"`
	FileBacked  int     `json:"file_backed_bytes"`

	until []uint64 // until[i] is the total of bytes in both directions after i seconds.
}

func (c *cost) bytes() float64 { return float64(c.BytesUp + c.BytesDown) }

// megabytesPerDay extrapolates the traffic to megabytes per day.
func (c *cost) megabytesPerDay() float64 { return c.bytes() / c.Seconds * 86400 / 1e6 }

// megabits returns the rate of a bulk transfer in Mbit/s.
func (c *cost) megabits() float64 { return float64(c.Delivered) * 8 / 1000 / c.Seconds }

// cpuPerGigabyte returns the CPU seconds that a bulk transfer took for each GB.
func (c *cost) cpuPerGigabyte() float64 { return c.CPUTime / float64(c.Delivered) * 1e6 }

func (c *cost) String() string {
	return fmt.Sprintf("%v: %d delivered in %.0f s; up %d packets %d bytes, down %d packets %d bytes: %.2f bytes each; p50 %.2f ms, p99 %.2f ms; %.3f CPU seconds",
		c.cell, c.Delivered, c.Seconds, c.PacketsUp, c.BytesUp, c.PacketsDown, c.BytesDown, c.Each, c.P50, c.P99, c.CPUTime)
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
func (c cell) build(t *testing.T) *lab.Lab {
	building.Lock()
	defer building.Unlock()
	l := lab.New(t, 2)
	l.SilenceWAN()
	if workloadNamed(c.Workload).offloads {
		l.EnableOffloads()
	}
	if c.delay > 0 {
		l.Relay(lab.Link{Delay: c.delay})
	}
	switch workloadNamed(c.Workload).protocol {
	case "mqtt":
		l.Broker().StartMosquitto()
	case "nats":
		l.Broker().StartNATS("-c", l.WriteLines("hub.conf", "leafnodes { port: 7422 }"))
	case "redis":
		l.Broker().StartRedis()
	case "amqp":
		l.Broker().StartRabbitMQ()
	}
	return l
}

// unlimitedRate lets CPU time limit the throughput. By default, sheaf takes only 1 Gbit/s from a peer.
const unlimitedRate = "\nrate = { packets = 10_000_000, bytes = 10_000_000_000, processor = 4 }"

func (c cell) run(t *testing.T) *cost {
	w, r := workloadNamed(c.Workload), wayNamed(c.Way)
	c.length = cmp.Or(c.length, w.length)
	if w.bulk && w.offloads && w.megabits == 0 {
		c.config += unlimitedRate
	}
	l := c.build(t)
	processes := r.join(l, c)
	if c.captures != "" {
		defer c.keep(l.Clients().CaptureOn("lan0", 1600), l.Broker().CaptureOn("lan0", 1600), l.Clients().CaptureOn("wan0", 1600))
	}
	a := playArgs{Workload: w.name, For: c.length, First: l.Clients().Host4, Server: l.Broker().Host4, Broker: l.Broker().Host4, BrokerNS: l.Broker().LAN.Namespace}
	if r.only != "" {
		a.Server = nearBroker
	}
	clients := l.Clients().LAN.StartRole("play", a)
	// Allow time for the last ACKs, both after connecting and after the workload.
	settle := 500*time.Millisecond + 4*c.delay
	if w.sparse() || r.metered {
		settle += 3 * time.Second
	}
	time.Sleep(settle)

	m := &cost{cell: c, Seconds: c.length.Seconds()}
	before := cpuTime(processes)
	sent0, got0 := l.Clients().WANCounters()
	read := func() uint64 {
		sent, got := l.Clients().WANCounters()
		up, down := sent.Sub(sent0), got.Sub(got0)
		m.BytesUp, m.PacketsUp, m.BytesDown, m.PacketsDown = up.Bytes, up.Packets, down.Bytes, down.Packets
		return up.Bytes + down.Bytes
	}
	m.until = []uint64{0}
	start := time.Now()
	fmt.Fprintln(clients.Stdin)
	if w.bulk {
		m.Delivered = bulkDownload(l, c.length, w.megabits) / 1000
		m.Seconds = time.Since(start).Seconds()
	}
	for at := time.Second; at <= c.length; at += time.Second {
		lab.SleepUntil(start.Add(at))
		m.until = append(m.until, read())
	}
	clients.WaitReady()
	if w.protocol != "" {
		time.Sleep(settle)
	}
	read()
	m.CPUTime = (cpuTime(processes) - before).Seconds()
	for _, p := range processes {
		m.Memory += p.Memory()
		m.Anonymous += p.AnonymousMemory()
		m.FileBacked += p.FileBackedMemory()
	}

	var p playResult
	clients.Finish(&p)
	if len(p.Faults) > 0 {
		t.Errorf("the clients report faults, want none:\n%s", lab.Tail(strings.Join(p.Faults, "\n"), 5))
	}
	m.P50, m.P99 = lab.Milliseconds(p.Latency.P50), lab.Milliseconds(p.Latency.P99)
	m.Delivered += p.Latency.N
	if m.Delivered > 0 && !w.offloads {
		m.Each = m.bytes() / float64(m.Delivered)
	}
	t.Log(m)
	return m
}

// cpuTime returns the CPU time that some processes have used together.
func cpuTime(processes []*lab.Process) (sum time.Duration) {
	for _, p := range processes {
		sum += p.CPUTime()
	}
	return sum
}

// keep ends captures and puts them into the cell's folder.
func (c cell) keep(captures ...*lab.Capture) {
	for _, f := range captures {
		if err := os.WriteFile(filepath.Join(c.captures, c.String()+","+filepath.Base(f.Path)), f.Bytes(), 0o644); err != nil {
			f.T.Error(err)
		}
	}
}

// bulkDownload sends random data to the clients' site for the given time, and returns the byte count once all has
// arrived. iperf3 is unsuitable because it repeats one block, which sheaf would compress. Unless megabits is zero,
// it limits the rate.
func bulkDownload(l *lab.Lab, length time.Duration, megabits int) int {
	t := l.T
	t.Helper()
	server := l.Broker().LAN.Listen(netip.AddrPortFrom(l.Broker().Host4, 0))
	defer server.Close()
	if megabits > 0 {
		// The sender sizes its bursts by the rate alone, as it does on a distant link.
		l.Broker().LAN.Sysctl("net.ipv4.tcp_tso_rtt_log=0")
	}
	sent := make(chan int64, 1)
	go func() {
		defer close(sent)
		if conn, err := server.Accept(); err == nil {
			defer conn.Close()
			if err := limitRate(conn.(*net.TCPConn), megabits); err != nil {
				t.Error(err)
			}
			_ = conn.SetDeadline(time.Now().Add(length))
			n, _ := io.Copy(conn, rand.NewChaCha8([32]byte{})) // until the deadline
			sent <- n
		}
	}()
	conn, err := l.Clients().LAN.Dial(l.Clients().Host4)(t.Context(), "tcp", server.Addr().String())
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

// limitRate makes the kernel pace what a connection sends, unless megabits is zero. It selects CUBIC, because BBR
// would pace by its own estimate.
func limitRate(conn *net.TCPConn, megabits int) error {
	if megabits == 0 {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		refused = errors.Join(
			unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "cubic"),
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE, megabits*1e6/8))
	})
	return errors.Join(err, refused)
}
