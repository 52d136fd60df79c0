package replay

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// A timedPayload is what a host of a site's connection sends.
type timedPayload struct {
	at     time.Duration
	client int
	dir    Direction
	data   string
	isLost bool // isLost is set if the capture lacks the segment.
	// isKeepalive makes the segment a TCP keepalive, whose data is empty or one byte.
	isKeepalive bool
}

// A talk is what each connection of a site repeats. An answer follows its request at once.
type talk struct {
	port            uint16
	request, answer string
}

const (
	amqpHeartbeat = "\x08\x00\x00\x00\x00\x00\x00\xce"
	amqpPublish   = "\x01\x00\x01\x00\x00\x00\x0a\x00\x3c\x00\x28\x00\x00\x00\x01t\x00\xce" +
		"\x02\x00\x01\x00\x00\x00\x0e\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\xce" +
		"\x03\x00\x01\x00\x00\x00\x01x\xce"
	amqpAck   = "\x01\x00\x01\x00\x00\x00\x0d\x00\x3c\x00\x50\x00\x00\x00\x00\x00\x00\x00\x01\x00\xce"
	stompSend = "SEND\ndestination:/t\n\nx\x00"
	// turnDigit stands in a talk for a digit that counts the intervals.
	turnDigit = "\xff"
)

var keepaliveTalks = map[string]talk{
	"AMQP":                 {5672, amqpHeartbeat, amqpHeartbeat},
	"AMQP 1.0":             {5672, "\x00\x00\x00\x08\x02\x00\x00\x00", ""},
	"STOMP":                {61613, "\n", "\n"},
	"a STOMP broker":       {61613, "", "\n"},
	"NATS":                 {4222, "PING\r\n", "PONG\r\n"},
	"MQTT over WebSocket":  {9001, "\x82\x82\x01\x02\x03\x04\xc1\x02", "\x82\x02\xd0\x00"},
	"STOMP over WebSocket": {9001, "\x81\x81\x01\x02\x03\x04\x0b", "\x81\x01\n"},
	"WebSocket":            {9001, "\x89\x80\x01\x02\x03\x04", "\x8a\x00"},
}

// repeated returns the payloads of so many clients, which take turns within each interval.
func (k talk) repeated(clients int, interval, length time.Duration) (all []timedPayload) {
	for n := range int(length/interval) * clients {
		at := time.Duration(n) * interval / time.Duration(clients)
		count := strings.NewReplacer(turnDigit, strconv.Itoa(n/clients%10))
		all = append(all, timedPayload{at: at, client: n % clients, dir: Up, data: count.Replace(k.request)},
			timedPayload{at: at + 100*time.Millisecond, client: n % clients, dir: Down, data: count.Replace(k.answer)})
	}
	return all
}

// replayPayloads replays one period of connections that began before the capture, and returns the report.
func replayPayloads(t rapid.TB, port uint16, payloads []timedPayload, period time.Duration) *Report {
	t.Helper()
	cfg := splitConfig(20 * time.Millisecond)
	cfg.Split.Only = true
	cfg.Period = func(time.Duration) time.Duration { return period }
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	slices.SortStableFunc(payloads, func(a, b timedPayload) int { return cmp.Compare(a.at, b.at) })
	sent := make(map[[2]netip.AddrPort]int)
	for _, p := range payloads {
		from := netip.AddrPortFrom(netip.MustParseAddr("10.1.0.2"), uint16(40000+p.client))
		to := netip.AddrPortFrom(netip.MustParseAddr("10.2.0.10"), port)
		if p.dir == Down {
			from, to = to, from
		}
		way := [2]netip.AddrPort{from, to}
		packet := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0}, from.Addr().AsSlice(), to.Addr().AsSlice())
		packet = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(packet, from.Port()), to.Port())
		if p.isKeepalive {
			sent[way]--
		}
		packet = binary.BigEndian.AppendUint32(packet, uint32(sent[way]))
		packet = binary.BigEndian.AppendUint32(packet, uint32(sent[[2]netip.AddrPort{to, from}]))
		packet = append(packet, 5<<4, 0x18, 1, 0, 0, 0, 0, 0)
		packet = append(packet, p.data...)
		binary.BigEndian.PutUint16(packet[2:], uint16(len(packet)))
		sent[way] += len(p.data)
		if p.isKeepalive && p.data == "" {
			sent[way]++
		}
		if p.isLost {
			continue
		}
		if err := r.Add(p.at, packet); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}
	return r.Report("site", nil)
}

func wantDatagrams(t *testing.T, what string, p *Report, least, most uint64) {
	t.Helper()
	if got := p.Split[0].CarrierPackets; got < least || got > most {
		t.Errorf("%s: got %d datagrams, want %d to %d", what, got, least, most)
	}
}

// heartbeatDatagrams returns the datagrams of the gateways' heartbeat in the given time.
func heartbeatDatagrams(length time.Duration) uint64 { return uint64(2 * length / (64 * time.Second)) }

// The shortest capture ends before a gateway could have learnt any pace.
func TestIdleSitesPayOnlyTheHeartbeat(t *testing.T) {
	for name, k := range keepaliveTalks {
		for _, length := range []time.Duration{2 * time.Minute, 4 * time.Minute, 20 * time.Minute} {
			p := replayPayloads(t, k.port, k.repeated(10, 2*time.Minute, length), length)
			want := heartbeatDatagrams(length)
			wantDatagrams(t, name+" for "+length.String(), p, want, want+1)
			if !p.AssumesLogin {
				t.Errorf("%s: the report does not say that it assumes a login", name)
			}
		}
	}
}

// tcpKeepalives returns a client's TCP keepalives and their answers.
func tcpKeepalives(data string, interval, length time.Duration) (all []timedPayload) {
	for at := interval; at < length; at += interval {
		all = append(all, timedPayload{at: at, dir: Up, data: data, isKeepalive: true},
			timedPayload{at: at + 100*time.Millisecond, dir: Down})
	}
	return all
}

// Every fifth keepalive of 15 s follows a heartbeat of silence, and causes a probe of two datagrams.
func TestSilentClientPaysForProbes(t *testing.T) {
	const length, redisPort = 30 * time.Minute, 6379
	for name, c := range map[string]struct {
		data     string
		interval time.Duration
		want     uint64
	}{
		"empty keepalives":       {"", 15 * time.Second, 2 * 24},
		"keepalives with a byte": {"\x00", 15 * time.Second, 2 * 24},
		"rare keepalives":        {"", 5 * time.Minute, 2 * 4}, // The first one only shows the sequence number.
	} {
		p := replayPayloads(t, redisPort, tcpKeepalives(c.data, c.interval, length), length)
		wantDatagrams(t, name, p, c.want-2, c.want+2)
	}
}

func TestTCPKeepalivesOfAClientThatPingsCostNothing(t *testing.T) {
	const length = 30 * time.Minute
	encrypted := "\x17\x03\x03\x00\x13" + strings.Repeat("x", 0x13)
	for name, k := range map[string]talk{
		"MQTT":                {1883, "\xc0\x00", "\xd0\x00"},
		"MQTT over WebSocket": keepaliveTalks["MQTT over WebSocket"],
		"NATS":                keepaliveTalks["NATS"],
		"TLS":                 {6379, encrypted, encrypted},
	} {
		pings := k.repeated(1, 5*time.Minute, length)
		for i := range pings {
			pings[i].at += 5 * time.Second
		}
		want := replayPayloads(t, k.port, slices.Clone(pings), length).Split[0].CarrierPackets
		p := replayPayloads(t, k.port, append(pings, tcpKeepalives("", 15*time.Second, length)...), length)
		wantDatagrams(t, name, p, want, want)
	}
}

// Replay assumes nothing about a payload, so the first beats cost what they would on a new connection.
func TestPongsAndConstantPayloadsStayLocal(t *testing.T) {
	const clients, length = 3, 30 * time.Minute
	for name, k := range map[string]talk{
		"a constant payload": {9001, "\x89\x81\x00\x00\x00\x00x", "\x8a\x01x"},
		"unsolicited pongs":  {9001, "\x8a\x80\x01\x02\x03\x04", ""},
	} {
		p := replayPayloads(t, k.port, k.repeated(clients, 30*time.Second, length), length)
		want := heartbeatDatagrams(length)
		wantDatagrams(t, name, p, want-2, want+3*2*clients)
	}
}

func TestBeatsThatTheGatewaysLetCross(t *testing.T) {
	const length = 30 * time.Minute
	nats := keepaliveTalks["NATS"]
	for name, c := range map[string]struct {
		talk     talk
		clients  int
		interval time.Duration
	}{
		"a flush":             {talk{4222, "PUB a 1\r\nx\r\nPING\r\n", nats.answer}, 3, 30 * time.Second},
		"compressed STOMP":    {talk{9001, "\xc1\x83\x00\x00\x00\x00\xe2\x02\x00", ""}, 3, 30 * time.Second},
		"a ping with data":    {talk{9001, "\x89\x81\x00\x00\x00\x00" + turnDigit, "\x8a\x01" + turnDigit}, 3, 30 * time.Second},
		"a lone, rare pinger": {nats, 1, 3 * time.Minute},
	} {
		beats := uint64(c.clients) * uint64(length/c.interval)
		p := replayPayloads(t, c.talk.port, c.talk.repeated(c.clients, c.interval, length), length)
		wantDatagrams(t, name, p, 2*(beats-1), 3*beats)
	}
}

func TestGapInACaptureDoesNotEndTheSaving(t *testing.T) {
	const length = 10 * time.Minute
	for name, k := range keepaliveTalks {
		payloads := k.repeated(3, 10*time.Second, length)
		payloads[60].isLost = true
		payloads[61].isLost = true
		want := heartbeatDatagrams(length)
		wantDatagrams(t, name, replayPayloads(t, k.port, payloads, length), want, want+4)
	}
}

func TestMessagesOfConnectionsThatAreUnderWay(t *testing.T) {
	const messages, length = 150, 5 * time.Minute
	for name, c := range map[string]struct {
		talk talk
		each uint64 // each is the number of datagrams for a message.
	}{
		"AMQP":                 {talk{5672, amqpPublish, ""}, 1},
		"STOMP":                {talk{61613, stompSend, ""}, 1},
		"AMQP with confirms":   {talk{5672, amqpPublish, amqpAck}, 2},
		"STOMP with a receipt": {talk{61613, "SEND\nreceipt:1\n" + stompSend[5:], "RECEIPT\nreceipt-id:1\n\n\x00"}, 2},
	} {
		p := replayPayloads(t, c.talk.port, c.talk.repeated(1, length/messages, length), length)
		wantDatagrams(t, name, p, c.each*messages, c.each*messages+messages/5)
	}
}

// The model fails if a host waits for bytes that were kept off the link.
func TestAnyOrderOfBeatsAndMessagesIsDelivered(t *testing.T) {
	pieces := []string{"PING\r\n", "PONG\r\n", "PI", "NG\r\n", "PUB a 1\r\nx\r\n", "PUB a 1\r\n", "x\r\nPING\r\n", "+OK\r\n", "?\r\n"}
	rapid.Check(t, func(t *rapid.T) {
		payloads := keepaliveTalks["NATS"].repeated(2, 10*time.Second, time.Minute)
		for range rapid.IntRange(1, 12).Draw(t, "payloads") {
			payloads = append(payloads, timedPayload{
				at:     time.Duration(rapid.IntRange(0, 600).Draw(t, "at")) * 100 * time.Millisecond,
				dir:    rapid.SampledFrom([]Direction{Up, Down}).Draw(t, "direction"),
				data:   rapid.SampledFrom(pieces).Draw(t, "data"),
				isLost: rapid.IntRange(0, 9).Draw(t, "loss") == 9,
			})
		}
		if p := replayPayloads(t, 4222, payloads, time.Minute); p.Split[0].BytesWire == 0 {
			t.Error("got no bytes on the link, want at least the heartbeat's")
		}
	})
}
