package replay

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay/msglog"
	"sheaf/tunnel"
)

func splitConfig(windows ...time.Duration) Config {
	cfg := Config{
		Lane:  aggregate.Config{Registry: builtin.Registry()},
		Link:  &Link{Carrier: tunnel.QUIC, RTT: 100 * time.Millisecond, Stall: 2 * time.Second, Datagrams: true},
		Split: new(SplitConfig),
	}
	for _, w := range windows {
		cfg.Split.Windows = append(cfg.Split.Windows, SplitWindows{w, w})
	}
	return cfg
}

// replaySite replays 600 messages, one a second, which ten devices send in turn.
func replaySite(t *testing.T, cfg Config, qos byte) *Report {
	t.Helper()
	n := 0
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = r.Run(msglog.NewSynthesiser(func() (msglog.Message, error) {
		n++
		if n > 600 {
			return msglog.Message{}, io.EOF
		}
		device := fmt.Sprint("sensor-", n%10)
		return msglog.Message{Time: time.Unix(int64(n), 0), Client: device, Topic: "site/" + device, QoS: qos, Payload: fmt.Append(nil, n%7)}, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	return r.Report("site", nil)
}

func TestSplitDatagrams(t *testing.T) {
	// Each of the ten connects adds up to four datagrams, and acknowledgements add a few.
	for qos, want := range [][2]uint64{{600, 60}, {1200, 120}} {
		p := replaySite(t, splitConfig(5*time.Millisecond, 9500*time.Millisecond), byte(qos))
		for i, s := range p.Split {
			if s.CarrierPackets < want[i] || s.CarrierPackets > want[i]+55 || s.BytesWire >= p.BytesWire {
				t.Errorf("QoS %d: %+v, beside %+v in packet mode", qos, s, p.Carried)
			}
		}
		if len(p.Split) != 2 {
			t.Fatalf("%d results", len(p.Split))
		}
	}
}

// A client with a long keepalive needs no heartbeat, unless its site has reported that it sends much more often.
// The heartbeat then runs until the client's next ping shows that it has slowed down.
func TestSplitFollowsTheClientsPace(t *testing.T) {
	const keepalive, messages = 20 * time.Minute, 60
	r, err := New(splitConfig(10 * time.Second))
	if err != nil {
		t.Fatal(err)
	}
	var n int64
	s := msglog.NewSynthesiser(func() (msglog.Message, error) {
		n++
		if n > messages {
			return msglog.Message{}, io.EOF
		}
		return msglog.Message{Time: time.Unix(n, 0), Client: "sensor", Topic: "site/sensor", QoS: 1}, nil
	})
	s.Keepalive, s.End = keepalive, time.Unix(messages, 0).Add(3*keepalive)
	if _, _, err := r.Run(s); err != nil {
		t.Fatal(err)
	}
	const ofHeartbeats = 2 * 18 // One is due every 64 s for a keepalive, and each takes two datagrams.
	if got := r.Report("site", nil).Split[0].CarrierPackets; got < ofHeartbeats || got > 2*ofHeartbeats {
		t.Errorf("%d datagrams", got)
	}
}

func TestSplitHonoursUrgentTopics(t *testing.T) {
	cfg := splitConfig(time.Minute)
	cfg.Split.Urgent = []string{"site/sensor-3"}
	if n := replaySite(t, cfg, 0).Split[0].CarrierPackets; n < 2*60 || n > 2*60+45 {
		t.Errorf("%d datagrams for 60 urgent messages", n)
	}
}

func TestSplitStopsAtMaxPackets(t *testing.T) {
	cfg := splitConfig(time.Second)
	packets := int(replaySite(t, cfg, 0).Packets)
	for limit, omitted := range map[int]bool{packets: false, packets - 1: true} {
		cfg.Split.MaxPackets = limit
		if p := replaySite(t, cfg, 0); p.SplitOmitted != omitted || (len(p.Split) == 0) != omitted {
			t.Errorf("at most %d of %d packets: %v, %+v", limit, packets, p.SplitOmitted, p.Split)
		}
	}
}

// largeMessages replays messages that exceed a small one by 8,000 bytes, each after some small ones.
func largeMessages(t *testing.T, cfg Config, large, smallEach int) *Report {
	t.Helper()
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	_, _, err = r.Run(msglog.NewSynthesiser(func() (msglog.Message, error) {
		if n == large*(1+smallEach) {
			return msglog.Message{}, io.EOF
		}
		m := msglog.Message{Time: time.Unix(int64(n), 0), Topic: "t", Payload: make([]byte, 1000)}
		if n%(1+smallEach) == smallEach {
			m.Payload = make([]byte, 8000+2<<10-len("\x30..\x00\x01t"))
		}
		n++
		return m, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	return r.Report("site", nil)
}

func TestSplitStopsAtLargeMessages(t *testing.T) {
	for _, c := range []struct {
		limit     int64
		smallEach int
		omitted   bool
	}{{24000, 0, false}, {23999, 0, true}, {1, 5, false}, {0, 0, false}} {
		cfg := splitConfig(time.Second)
		cfg.Split.MaxLargeBytes = c.limit
		if p := largeMessages(t, cfg, 3, c.smallEach); p.SplitOmitted != c.omitted || (len(p.Split) == 0) != c.omitted {
			t.Errorf("%+v: SplitOmitted is %v with the results %+v, want split mode omitted: %v", c, p.SplitOmitted, p.Split, c.omitted)
		}
	}
}

// The trials of large messages wait until the limit is known to hold, which must not change their result.
func TestPostponedTrialsGiveTheSameResult(t *testing.T) {
	cfg := splitConfig(time.Second)
	want := largeMessages(t, cfg, 3, 1).Split
	cfg.Split.MaxLargeBytes = 1 << 20
	if got := largeMessages(t, cfg, 3, 1).Split; len(got) != 1 || got[0] != want[0] {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOnlySplitModeEncodesOnce(t *testing.T) {
	cfg := splitConfig(time.Second)
	both := replaySite(t, cfg, 1)
	cfg.Split.Only = true
	if only := replaySite(t, cfg, 1); only.Split[0] != both.Split[0] || only.BytesIn != both.BytesIn || only.Frames > 0 || !only.Exact() {
		t.Errorf("got %+v and %+v, want %+v", only.Split, only.Counts, both.Split)
	}
}

// The model fails if a byte of a capture is left undelivered.
func TestSplitDeliversEveryCapture(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	covered := 0
	for _, name := range captures(t) {
		p := replayFile(t, name, splitConfig(10*time.Second))
		if p.Error != "" {
			t.Errorf("replaying %s in split mode: %s", name, p.Error)
		}
		covered += len(p.Split)
		cfg := splitConfig(10 * time.Second)
		cfg.Split.Adopts = true
		cfg.Split.Only = true
		for _, cfg.Split.StoreAndForward = range []bool{false, true} {
			if p := replayFile(t, name, cfg); p.Error != "" {
				t.Errorf("%s with %+v: %s", name, cfg.Split, p.Error)
			}
		}
	}
	if covered < 5 {
		t.Errorf("only %d captures were split", covered)
	}
}

// The captures are three minutes of make bench-sites without a tunnel, taken at the site on a link with
// a round trip of 100 ms. The expected datagrams are those of live gateways under the same load,
// which were counted without the two that close each connection.
func TestSplitOfLongLink(t *testing.T) {
	p := replayFile(t, "testdata/reconnecting-100ms.pcap.zst", splitConfig(20*time.Millisecond, 10*time.Second))
	const closes = 2 * 30
	for i, live := range []float64{126 + closes, 69 + closes} {
		if got := float64(p.Split[i].CarrierPackets); got < 0.85*live || got > 1.15*live {
			t.Errorf("window %v: %.0f datagrams, and %.0f live", p.Split[i].Window, got, live)
		}
	}
}

// Only a connection that begins without TLS waits for the hub, with a datagram in each direction.
func TestAdoptedClientsWaitForTheHub(t *testing.T) {
	for name, connections := range map[string]uint64{
		"testdata/reconnecting-100ms.pcap.zst": 30,
		"testdata/idle-100ms.pcap.zst":         0,
		"../../testdata/adopt/wake10.pcap.zst": 0,
	} {
		cfg := splitConfig(20 * time.Millisecond)
		cfg.Split.TerminateTLS = true
		routed := replayFile(t, name, cfg)
		cfg.Split.Adopts = true
		adopted := replayFile(t, name, cfg)
		added := adopted.Split[0].CarrierPackets - routed.Split[0].CarrierPackets
		if added < connections*19/10 || added > connections*21/10 || adopted.Terminated != routed.Terminated {
			t.Errorf("%s: %d more datagrams for %d connections; with TLS termination %v instead of %v", name, added, connections, adopted.Terminated, routed.Terminated)
		}
	}
}

// The bridge has no connection to open or close, so its datagrams are those of the windows and their replies.
func TestStoreAndForwardNeedsMQTT(t *testing.T) {
	cfg := splitConfig(10 * time.Second)
	cfg.Split.StoreAndForward = true
	const windows = 18
	if n := replayFile(t, "testdata/reconnecting-100ms.pcap.zst", cfg).Split[0].CarrierPackets; n < windows || n > 2*windows {
		t.Errorf("%d datagrams", n)
	}
	if p := replayFile(t, "../../testdata/adopt/wake10.pcap.zst", cfg); len(p.Split) > 0 {
		t.Errorf("got %+v for TLS", p.Split)
	}
}

// Thirty idle connections that began before the capture need no frames to open. Three commands and
// their replies cross, with a few acknowledgements and heartbeats.
func TestSplitOfEstablishedConnections(t *testing.T) {
	p := replayFile(t, "testdata/idle-100ms.pcap.zst", splitConfig(20*time.Millisecond))
	if n := p.Split[0].CarrierPackets; n < 6 || n > 16 {
		t.Errorf("%d datagrams", n)
	}
}

// Traffic on another port adds its own frames in both modes, and does not cut the windows short.
func TestSplitBesideTheBulkLane(t *testing.T) {
	run := func(polls bool) *Report {
		r, err := New(splitConfig(10 * time.Second))
		if err != nil {
			t.Fatal(err)
		}
		packets := load(t, "testdata/reconnecting-100ms.pcap.zst")
		for i, p := range packets {
			err = errors.Join(err, r.Add(p.at, p.data))
			if polls && i%10 == 0 && i < len(packets)*9/10 { // A later poll would move the end of the capture.
				err = errors.Join(err, r.Add(p.at, udp(161, "poll")))
			}
		}
		if err := errors.Join(err, r.Finish()); err != nil {
			t.Fatal(err)
		}
		return r.Report("site", nil)
	}
	without, with := run(false), run(true)
	inPacketMode, inSplitMode := with.BytesWire-without.BytesWire, with.Split[0].BytesWire-without.Split[0].BytesWire
	if inPacketMode == 0 || inSplitMode != inPacketMode {
		t.Errorf("the polls add %d bytes in packet mode, and %d in split mode", inPacketMode, inSplitMode)
	}
}
