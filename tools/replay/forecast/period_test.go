package forecast

import (
	"cmp"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sheaf/engine/aggregate"
	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tunnel"
)

// A device repeats one exchange with its server, on a connection that is under way.
type device struct {
	server         netip.AddrPort
	first, period  time.Duration
	request, reply string
}

var (
	cloudBroker = netip.MustParseAddrPort("203.0.113.9:1883")
	localPLC    = netip.MustParseAddrPort("192.168.1.2:502")
)

func pinger(first, period time.Duration) device {
	return device{cloudBroker, first, period, "\xc0\x00", "\xd0\x00"}
}

func sensor(first, period time.Duration) device {
	return device{cloudBroker, first, period, "\x32\x09\x00\x01t\x00\x0121.5", "\x40\x02\x00\x01"}
}

func tcpPacket(from, to netip.AddrPort, seq int, data string) []byte {
	p := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0}, from.Addr().AsSlice(), to.Addr().AsSlice())
	p = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(p, from.Port()), to.Port())
	p = append(binary.BigEndian.AppendUint32(p, uint32(seq)), 0, 0, 0, 0, 5<<4, 0x18, 0xff, 0xff, 0, 0, 0, 0)
	p = append(p, data...)
	binary.BigEndian.PutUint16(p[2:], uint16(len(p)))
	return p
}

// record returns the packets of the exchanges that begin within the given time, as a file has them.
func record(devices []device, length time.Duration) (packets []waitingPacket) {
	const roundTrip = 80 * time.Millisecond
	for i, d := range devices {
		client := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 168, byte(1 + i/200), byte(10 + i%200)}), 40000)
		for n := 0; d.first+time.Duration(n)*d.period < length; n++ {
			at := d.first + time.Duration(n)*d.period
			packets = append(packets,
				waitingPacket{at: at, client: client.Addr(), data: tcpPacket(client, d.server, n*len(d.request), d.request)},
				waitingPacket{at: at + roundTrip, client: client.Addr(), data: tcpPacket(d.server, client, n*len(d.reply), d.reply)})
		}
	}
	slices.SortStableFunc(packets, func(a, b waitingPacket) int { return cmp.Compare(a.at, b.at) })
	start := packets[0].at
	for i := range packets {
		packets[i].at -= start
	}
	return packets
}

// meteredLink returns about the settings of the verdict.
func meteredLink(carrier tunnel.Carrier) Config {
	const window = 20 * time.Millisecond
	return Config{Replay: replay.Config{
		Lane:  aggregate.Config{Registry: builtin.Registry(), Window: window},
		Link:  &replay.Link{Carrier: carrier, RTT: 80 * time.Millisecond, Keepalive: 100 * time.Second, Datagrams: true},
		Split: &replay.SplitConfig{Windows: []replay.SplitWindows{{Window: window, ConfirmWindow: window}}, Only: true},
	}}
}

type fataler interface{ Fatal(...any) }

// monthOf returns the forecast from a recording of the given length, and whether that shows a rate.
func monthOf(t fataler, cfg Config, devices []device, length time.Duration) (Usage, bool) {
	c, err := NewCapture(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	packets := record(devices, length)
	for _, p := range packets {
		c.Add(p.at, p.client, p.data)
	}
	span := packets[len(packets)-1].at
	fleet, err := c.Finish(span)
	if err != nil {
		t.Fatal(err)
	}
	return fleet.Usage, c.ShowsRate(span)
}

func isNear(got, want uint64, tolerance float64) bool {
	return math.Abs(float64(got)/float64(want)-1) <= tolerance
}

func TestShortAndLongRecordingsAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seconds := func(label string, low, high time.Duration) time.Duration {
			return time.Duration(rapid.Int64Range(int64(low/time.Second), int64(high/time.Second)).Draw(t, label)) * time.Second
		}
		period := seconds("period", 15*time.Second, 5*time.Minute)
		isIdle := rapid.Bool().Draw(t, "idle")
		devices := make([]device, rapid.IntRange(1, 4).Draw(t, "devices"))
		for i := range devices {
			devices[i] = sensor(seconds("first", 0, period-time.Second), period)
			if isIdle {
				devices[i] = pinger(devices[i].first, period)
			}
		}
		length := seconds("length", 2*period, 4*period)
		cfg := meteredLink(rapid.SampledFrom([]tunnel.Carrier{tunnel.QUIC, tunnel.TLS}).Draw(t, "carrier"))
		if rapid.Bool().Draw(t, "beside local traffic") {
			devices = append(devices, device{localPLC, 0, period / 4, "poll", "state"})
		}

		short, showsRate := monthOf(t, cfg, devices, length)
		long, _ := monthOf(t, cfg, devices, 20*period)
		if !showsRate || !isNear(short.Without, long.Without, 0.01) {
			t.Errorf("without sheaf: got %d, want %d as from the long recording; shows a rate: %v",
				short.Without, long.Without, showsRate)
		}
		// The first messages of a connection compress less, so they can only raise the month.
		mostWith := 1.5
		if isIdle {
			mostWith = 1.03
		}
		if ratio := float64(short.With) / float64(long.With); ratio < 0.95 || ratio > mostWith {
			t.Errorf("with sheaf: got %d, want 0.95 to %v times the %d of the long recording", short.With, mostWith, long.With)
		}
	})
}

// spread returns so many devices, whose exchanges are evenly spread over the period.
func spread(n int, period time.Duration, kind func(first, period time.Duration) device) (devices []device) {
	for i := range n {
		devices = append(devices, kind(period*time.Duration(i)/time.Duration(n), period))
	}
	return devices
}

func TestRecordingsOfLessThanTwoPeriods(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		devices []device
		length  time.Duration
	}{
		"one idle device":              {[]device{pinger(37*s, 120*s)}, 180 * s},
		"one device appears twice":     {[]device{pinger(0, 120*s), pinger(115*s, 120*s), pinger(117*s, 120*s)}, 180 * s},
		"different periods":            {[]device{pinger(5*s, 20*s), pinger(10*s, 120*s)}, 180 * s},
		"less than a heartbeat":        {spread(30, 60*s, pinger), 60 * s},
		"a part of the devices":        {spread(30, 300*s, pinger), 100 * s},
		"two waves of many devices":    {spread(80, 60*s, pinger)[:40], 100 * s},
		"as many devices as fit":       {spread(maxSeries, 120*s, pinger), 170 * s},
		"more devices than fit":        {spread(maxSeries+1, 120*s, pinger), 170 * s},
		"just enough single exchanges": {spread(fewSeries, 300*s, pinger), 300 * s},
	} {
		cfg := meteredLink(tunnel.QUIC)
		short, showsRate := monthOf(t, cfg, c.devices, c.length)
		long, _ := monthOf(t, cfg, c.devices, time.Hour)
		if !showsRate || !isNear(short.Without, long.Without, 0.03) || !isNear(short.With, long.With, 0.03) {
			t.Errorf("%s: got %+v, want %+v as from an hour; shows a rate: %v", name, short, long, showsRate)
		}
	}
}

// A single exchange takes the period of another device only if it is not much larger than that device's exchanges.
func TestSingleExchangeOfAnotherKindCountsOnce(t *testing.T) {
	const (
		period   = time.Minute
		length   = 2 * period
		exchange = 100
	)
	packet := func(client byte, size int) []byte {
		from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 168, 1, client}), 40000)
		return tcpPacket(from, cloudBroker, 0, strings.Repeat("x", size-40))
	}
	for size, own := range map[int]time.Duration{
		exchange:                  period,
		maxSizeRatio * exchange:   period,
		maxSizeRatio*exchange + 1: length,
		60000:                     length,
	} {
		var m periodMeter
		m.add(0, packet(10, exchange))
		m.add(period, packet(10, exchange))
		m.add(period, packet(11, size))
		m.add(length, packet(10, exchange))

		got := float64(3*exchange+size) / m.period(length, length).Seconds()
		want := exchange/period.Seconds() + float64(size)/own.Seconds()
		if math.Abs(got/want-1) > 0.001 {
			t.Errorf("with a single exchange of %d bytes: got %.2f bytes a second, want %.2f", size, got, want)
		}
	}
}

func TestFewSingleExchangesShowNoRate(t *testing.T) {
	const period = 5 * time.Minute
	if _, showsRate := monthOf(t, meteredLink(tunnel.QUIC), spread(fewSeries-1, period, pinger), period); showsRate {
		t.Errorf("%d devices that each appear once show a rate, want none", fewSeries-1)
	}
}

// One site appears twice in the recording, and the other three times.
func TestEachSiteHasItsOwnPeriod(t *testing.T) {
	const period = 2 * time.Minute
	cfg := meteredLink(tunnel.QUIC)
	one, _ := monthOf(t, cfg, []device{pinger(0, period)}, time.Hour)
	cfg.Rule = Rule{kind: byAddress, n: maxBits}
	got, _ := monthOf(t, cfg, []device{pinger(0, period), pinger(period*3/4, period)}, period*5/2)
	if !isNear(got.Without, 2*one.Without, 0.01) || !isNear(got.With, 2*one.With, 0.01) {
		t.Errorf("the fleet: got %+v, want twice %+v", got, one)
	}
}

// The silences before and after the only message are one silence of a period, with three heartbeats.
func TestHeartbeatsDoNotDependOnWhereAMessageFalls(t *testing.T) {
	const period = 200 * time.Second
	var want Usage
	for first := 10 * time.Second; first < period; first += 25 * time.Second {
		devices := append(spread(10, 20*time.Second, pinger), sensor(first, period))
		got, _ := monthOf(t, meteredLink(tunnel.QUIC), devices, period)
		want = cmp.Or(want, got)
		if !isNear(got.With, want.With, 0.1) { // One heartbeat is a fifth of the month.
			t.Errorf("with the message at %v: got %d, want %d", first, got.With, want.With)
		}
	}
}
