package replay

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	"sheaf/parsers"
	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/clitest"
)

// A hostWrite is what one end of a device's connection sends.
type hostWrite struct {
	at         time.Duration
	device     int
	server     string
	fromServer bool
	data       []byte
}

// captureOf returns a capture with one segment for each write.
func captureOf(t *testing.T, writes ...[]hostWrite) string {
	t.Helper()
	var file bytes.Buffer
	out, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	all := slices.Concat(writes...)
	slices.SortStableFunc(all, func(a, b hostWrite) int { return cmp.Compare(a.at, b.at) })
	sent := make(map[[2]netip.AddrPort]int)
	for _, w := range all {
		from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, 0, byte(10 + w.device)}), 40000)
		to := netip.MustParseAddrPort(w.server)
		if w.fromServer {
			from, to = to, from
		}
		way, back := [2]netip.AddrPort{from, to}, [2]netip.AddrPort{to, from}
		clitest.Must(t, out.Write(time.Unix(1e9, 0).Add(w.at), segmentOf(from, to, sent[way], sent[back], w.data)))
		sent[way] += len(w.data)
	}
	return file.String()
}

const siteLength = 5 * time.Minute

// repeatedBy returns the writes of devices that take turns at an exchange. An empty answer is left out.
func (e exchange) repeatedBy(devices int, interval, offset time.Duration) (all []hostWrite) {
	for n := range int(siteLength/interval) * devices {
		at := offset + time.Duration(n)*interval/time.Duration(devices)
		all = append(all, hostWrite{at, n % devices, e.server, false, e.request},
			hostWrite{at + 100*time.Millisecond, n % devices, e.server, true, e.answer})
	}
	return slices.DeleteFunc(all, func(w hostWrite) bool { return len(w.data) == 0 })
}

// adoptedIn returns the servers that a report's commands adopt.
func adoptedIn(report string) (servers []string) {
	for _, m := range regexp.MustCompile(`adopt\+=(\S+)`).FindAllStringSubmatch(report, -1) {
		servers = append(servers, m[1])
	}
	return servers
}

func wantInRange(t *testing.T, what string, bytes uint64, r replay.Range) {
	t.Helper()
	t.Logf("%s: %d in %+v", what, bytes, r)
	if bytes < r.Low || bytes > r.High {
		t.Errorf("%s: got the range %+v, want one that holds %d", what, r, bytes)
	}
}

// A shape has the sizes of a protocol's writes. One of 0 is left out.
type shape struct {
	server                   string
	ping, pong, ack, framing int // framing is what a message has more than in MQTT.
}

// of returns the writes of a benchmark's site, with the protocol's sizes in place of MQTT's.
func (s shape) of(t *testing.T, site string) []hostWrite {
	t.Helper()
	const recordOverhead, pingSize, ackSize = 22, 2, 4
	in, err := pcap.NewReader(strings.NewReader(adoptCapture(t, site)))
	clitest.Must(t, err)
	var (
		writes  []hostWrite
		clock   pcap.Clock
		decoder parsers.Decoder
		segment parsers.Segment
		devices []uint16
	)
	for p, err := in.Next(); err == nil; p, err = in.Next() {
		clitest.Must(t, decoder.Decode(p.Data, &segment))
		fromServer := segment.Key.SrcPort == 8883
		size := len(segment.Payload()) - recordOverhead
		switch {
		case size == pingSize && fromServer:
			size = s.pong
		case size == pingSize:
			size = s.ping
		case size == ackSize:
			size = s.ack
		case size > 0:
			size += s.framing
		}
		port := max(segment.Key.SrcPort, segment.Key.DstPort)
		if !slices.Contains(devices, port) {
			devices = append(devices, port)
		}
		if at := clock.At(p.Time); size > 0 {
			writes = append(writes, hostWrite{at, slices.Index(devices, port), s.server, fromServer, tlsExchange("", size, 0).request})
		}
	}
	return writes
}

func TestRangeOfAHiddenProtocolContainsTheLiveBills(t *testing.T) {
	skipIfShort(t)
	table, err := results.Read("../../../../../docs/data/adopt.csv")
	clitest.Must(t, err)
	for name, s := range map[string]shape{
		"MQTT over WebSocket": {"192.0.2.2:443", 8, 4, 6, 8},
		"AMQP 0-9-1":          {"192.0.2.2:5671", 8, 8, 21, 60},
		"STOMP":               {"192.0.2.2:61614", 1, 1, 26, 60},
		"NATS":                {"192.0.2.2:4222", 6, 6, 0, 6},
	} {
		t.Run(name, func(t *testing.T) {
			live := func(site, column string) uint64 {
				megabytes, err := strconv.ParseFloat(table.Get(name+": "+site, column), 64)
				clitest.Must(t, err)
				return uint64(megabytes * 1e6)
			}
			const certificate, sensors = "adopted with the certificate", "5 sensors, every 10 s"
			idle := verdictOf(t, captureOf(t, s.of(t, "idle30")))
			if name == "NATS" {
				// Each of the three commands opens a stream, which a long-running gateway has already. Only NATS,
				// which confirms nothing, costs so little that this shows.
				const coldStart = 500_000
				idle.WithCertificate.Low -= coldStart
			}
			wantInRange(t, "the idle site", live(sites.LoadNamed("idle30").Title, certificate), idle.WithCertificate)

			pings := tlsExchange(s.server, s.ping, s.pong).repeatedBy(5, 30*time.Second, time.Second)
			pings = slices.DeleteFunc(pings, func(w hostWrite) bool { return w.at > 3*time.Minute })
			capture := captureOf(t, s.of(t, "5x10s"), pings)
			wantInRange(t, "the sensors", live(sensors, certificate), verdictOf(t, capture).WithCertificate)
			_, low, high := lastRange(t, replayText(t, capture))
			wantInRange(t, "the sensors with windows", live(sensors, "the same with 4 s windows"),
				replay.Range{Low: uint64(low * 1e6), High: uint64(high * 1e6)})
		})
	}
}

func TestVerdictAdoptsEachBrokerOfAMixedSite(t *testing.T) {
	const mqtt, nats, ocpp = "192.0.2.2:8883", "192.0.2.2:4222", "192.0.2.2:443"
	readings := tlsExchange(mqtt, 146, 4).repeatedBy(2, 20*time.Second, 0)
	capture := captureOf(t, readings,
		tlsExchange(nats, 6, 6).repeatedBy(2, 2*time.Minute, time.Second),
		tlsExchange(ocpp, 6, 2).repeatedBy(8, 15*time.Second, 2*time.Second))
	report := replayText(t, capture)
	if got, want := adoptedIn(report), []string{ocpp, mqtt, nats}; !slices.Equal(got, want) {
		t.Errorf("the commands adopt %q, want %q", got, want)
	}
	clitest.WantWords(t, report, "TLS hides the protocol of "+ocpp+" and "+nats, "To narrow the range", "--keylog")

	// At best, the further devices' pings are free. At worst, each of them crosses the link.
	alone, mixed := verdictOf(t, captureOf(t, readings)).WithCertificate, verdictOf(t, capture).WithCertificate
	wantNear(t, "the low end", mixed.Low, alone.Low, 0.05)
	const pings, leastExchange = 8 * 30 * 86400 / 15, 2 * 35
	if mixed.High < pings*leastExchange {
		t.Errorf("the high end is %d, want at least the %d bytes of the pings", mixed.High, pings*leastExchange)
	}
}

// The first TLS record comes late, but the unencrypted broker is adopted from the start.
func TestRangeIncludesAnUnencryptedBroker(t *testing.T) {
	readings := exchange{"192.0.2.2:1883", []byte(clitest.MQTTPublish("plant/7")), nil}.repeatedBy(10, 10*time.Second, 0)
	capture := captureOf(t, readings, tlsExchange("192.0.2.3:8883", 2, 2).repeatedBy(1, siteLength, siteLength-time.Second))
	clitest.WantWords(t, replayText(t, capture), "adopt+=192.0.2.2:1883 sudo", "adopt+=192.0.2.3:8883 --certificate")
	wantNear(t, "the high end", verdictOf(t, capture).WithCertificate.High, verdictOf(t, captureOf(t, readings)).With, 0.05)
}

// A hub adopts only so many servers, so further ones need a route.
func TestAdoptedBrokersAreBounded(t *testing.T) {
	for brokers, needsRoute := range map[int]bool{brokeraddr.MaxAdopted: false, 2 * brokeraddr.MaxAdopted: true} {
		var exchanges []exchange
		for i := range brokers {
			exchanges = append(exchanges, exchange{fmt.Sprintf("192.0.2.%d:1883", i+1), []byte(clitest.MQTTPublish("a")), nil})
		}
		report := replayText(t, exchangeCapture(t, exchanges...))
		if n := len(adoptedIn(report)); n != brokeraddr.MaxAdopted || strings.Contains(report, "needs a route") != needsRoute {
			t.Errorf("%d brokers: %d are adopted in:\n%s", brokers, n, verdictText(report))
		}
	}
}

// webSocketSite returns the writes of ten devices that log in, answer the server's pings, and rarely send a message.
func webSocketSite(server string) (all []hostWrite) {
	const upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\n\r\n"
	const text = `[2,"19223201","Heartbeat",{"connectorId":1}]`
	login := exchange{server, []byte("GET /ocpp HTTP/1.1\r\n" + upgrade), []byte("HTTP/1.1 101 Switching Protocols\r\n" + upgrade)}
	message := exchange{server, append([]byte{0x81, 0x80 | byte(len(text)), 0, 0, 0, 0}, text...), []byte("\x81\x11[3,\"19223201\",{}]")}
	ping := exchange{server, []byte("\x89\x80\x01\x02\x03\x04"), []byte("\x8a\x00")}

	const devices = 10
	all = login.repeatedBy(devices, siteLength, 0)
	for i := range all {
		all[i].at = time.Duration(i) * 100 * time.Millisecond
	}
	return slices.Concat(all, ping.repeatedBy(devices, 10*time.Second, 3*time.Second),
		message.repeatedBy(devices, siteLength, 14500*time.Millisecond))
}

func TestVerdictAdoptsABrokerOnAWebPort(t *testing.T) {
	site := webSocketSite("192.0.2.2:80")
	underWay := slices.DeleteFunc(slices.Clone(site), func(w hostWrite) bool { return w.at < 3*time.Second })
	hub := clitest.Edited(t, meteredHub(t), "[sites]", "[sites]\nadopt = ['192.0.2.2:80']")
	for name, writes := range map[string][]hostWrite{"from the logins on": site, "under way": underWay} {
		capture := captureOf(t, writes)
		v := verdictOf(t, capture)
		wantNear(t, name+", beside --protocol", v.With, verdictOf(t, capture, "--protocol", "websocket@80").With, 0.05)
		if configured := verdictOf(t, capture, "-c", hub); v.With > v.Without/4 || v.Usage != configured.Usage {
			t.Errorf("%s: got %+v, and %+v with the configuration that the commands write", name, v.Usage, configured.Usage)
		}
		report := replayText(t, capture)
		if got := adoptedIn(report); !slices.Equal(got, []string{"192.0.2.2:80"}) || strings.Contains(report, "If a broker listens") {
			t.Errorf("%s: want only the adoption of port 80 in:\n%s", name, report)
		}
	}
}

// A recordedConn is one end of a connection in memory, which reports what it writes.
type recordedConn struct {
	net.Conn
	record func(data []byte)
}

func (c recordedConn) Write(b []byte) (int, error) {
	c.record(bytes.Clone(b))
	return c.Conn.Write(b)
}

// encrypted returns the writes inside TLS of the given version, and the key log.
func encrypted(t *testing.T, version uint16, writes []hostWrite) (records []hostWrite, keyLog []byte) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	clitest.Must(t, err)
	certificate, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	clitest.Must(t, err)
	var keys bytes.Buffer
	client := &tls.Config{InsecureSkipVerify: true, MaxVersion: version, KeyLogWriter: &keys, CurvePreferences: []tls.CurveID{tls.X25519}}
	server := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}}}

	var current hostWrite
	recorded := func(conn net.Conn, fromServer bool) net.Conn {
		return recordedConn{conn, func(data []byte) {
			records = append(records, hostWrite{current.at, current.device, current.server, fromServer, data})
		}}
	}
	conns := make(map[int][2]*tls.Conn)
	for _, current = range slices.SortedStableFunc(slices.Values(writes), func(a, b hostWrite) int { return cmp.Compare(a.at, b.at) }) {
		ends, ok := conns[current.device]
		if !ok {
			near, far := net.Pipe()
			ends = [2]*tls.Conn{tls.Client(recorded(near, false), client), tls.Server(recorded(far, true), server)}
			conns[current.device] = ends
		}
		if current.fromServer {
			ends[0], ends[1] = ends[1], ends[0]
		}
		var reading sync.WaitGroup
		var readErr error
		reading.Go(func() { _, readErr = io.ReadFull(ends[1], make([]byte, len(current.data))) })
		_, err := ends[0].Write(current.data)
		reading.Wait()
		clitest.Must(t, err, readErr)
	}
	return records, keys.Bytes()
}

// With the certificate, the devices cost what they would without TLS, apart from their handshakes.
func TestSessionKeysNarrowTheRange(t *testing.T) {
	site := webSocketSite("192.0.2.2:443")
	unencrypted := verdictOf(t, captureOf(t, site)).With
	for name, version := range map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13} {
		t.Run(name, func(t *testing.T) {
			records, keys := encrypted(t, version, site)
			capture, keyLog := captureOf(t, records), clitest.TempFile(t, "keys", keys)
			hidden, decrypted := verdictOf(t, capture), verdictOf(t, capture, "--keylog", keyLog)
			const handshakes, maxHandshake = 10 * uint64(30*24*time.Hour/siteLength), 300
			wantInRange(t, "the low end", decrypted.WithCertificate.Low, replay.Range{Low: unencrypted, High: unencrypted + handshakes*maxHandshake})
			wantInRange(t, "without keys", decrypted.WithCertificate.Low, hidden.WithCertificate)
			if r := decrypted.WithCertificate; r.High > hidden.WithCertificate.High/2 || r.High > decrypted.With/2 {
				t.Errorf("got %+v with the keys, and %+v without", decrypted.Usage, hidden.Usage)
			}
			report := replayText(t, capture, "--keylog", keyLog)
			clitest.WantWords(t, report, "A month "+certificateLabel, "adopt+=192.0.2.2:443 --certificate", "short signatures")

			wrong := regexp.MustCompile(`(?m)[0-9a-f]{8}$`).ReplaceAll(keys, []byte("00000000"))
			if got := verdictOf(t, capture, "--keylog", clitest.TempFile(t, "wrong", wrong)); got.WithCertificate != hidden.WithCertificate {
				t.Errorf("got %+v with wrong keys, want %+v as without any", got.WithCertificate, hidden.WithCertificate)
			}
		})
	}
}

// Session keys make a server a broker even if it has no keepalives.
func TestSessionKeysNameTheServer(t *testing.T) {
	const server = "192.0.2.2:443"
	records, keys := encrypted(t, tls.VersionTLS13, exchange{server, make([]byte, 200), make([]byte, 900)}.repeatedBy(1, 10*time.Second, 0))
	capture := captureOf(t, records)
	clitest.WantWords(t, replayText(t, capture), "No verdict", "--keylog", "--broker")
	clitest.WantWords(t, replayText(t, capture, "--keylog", clitest.TempFile(t, "keys", keys)), certificateLabel, "adopt+="+server)

	// Without keys, the server's first answers look like session tickets, but count at the high end.
	const payload = (200 + 900) * 30 * 86400 / 10
	if high := verdictOf(t, capture, "--broker", server).WithCertificate.High; high < payload {
		t.Errorf("the high end is %d, want at least the %d bytes of the payloads", high, payload)
	}
}
