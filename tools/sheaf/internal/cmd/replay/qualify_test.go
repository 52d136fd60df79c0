package replay

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/clitest"
)

// An exchange is a request of the client 10.1.0.2, and a server's answer.
type exchange struct {
	server          string
	request, answer []byte
}

// tlsExchange returns an exchange of TLS 1.3 records with the given sizes of plaintext.
func tlsExchange(server string, request, answer int) exchange {
	record := func(size int) []byte {
		const overhead = 17
		return append(binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(size+overhead)), make([]byte, size+overhead)...)
	}
	return exchange{server, record(request), record(answer)}
}

func segmentOf(from, to netip.AddrPort, seq, ack int, data []byte) []byte {
	p := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0}, from.Addr().AsSlice(), to.Addr().AsSlice())
	p = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(p, from.Port()), to.Port())
	p = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(p, uint32(seq)), uint32(ack))
	p = append(append(p, 5<<4, 0x18, 0xff, 0xff, 0, 0, 0, 0), data...)
	binary.BigEndian.PutUint16(p[2:], uint16(len(p)))
	return p
}

// exchangeCapture returns a capture in which each exchange recurs every 10 s, on a connection that is under way.
func exchangeCapture(t *testing.T, exchanges ...exchange) string {
	t.Helper()
	return exchangeCaptureEvery(t, 10*time.Second, 6, exchanges...)
}

// exchangeCaptureEvery is like exchangeCapture, with the given period and number of repetitions.
func exchangeCaptureEvery(t *testing.T, period time.Duration, n int, exchanges ...exchange) string {
	t.Helper()
	var file bytes.Buffer
	out, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	client := netip.MustParseAddrPort("10.1.0.2:40000")
	for i := range n {
		for _, e := range exchanges {
			at, server := time.Unix(1e9, 0).Add(time.Duration(i)*period), netip.MustParseAddrPort(e.server)
			clitest.Must(t, out.Write(at, segmentOf(client, server, i*len(e.request), i*len(e.answer), e.request)))
			clitest.Must(t, out.Write(at, segmentOf(server, client, i*len(e.answer), (i+1)*len(e.request), e.answer)))
		}
	}
	return file.String()
}

func TestVerdictLeavesOutLocalTraffic(t *testing.T) {
	modbus := exchange{"10.1.0.9:502", make([]byte, 12), make([]byte, 49)}
	remote, desk := tlsExchange("192.0.2.2:8883", 80, 4), tlsExchange("10.1.0.1:8883", 80, 4)
	alone := verdictOf(t, exchangeCapture(t, remote))
	site := verdictOf(t, exchangeCapture(t, modbus, desk, remote))
	trial := verdictOf(t, exchangeCapture(t, modbus, desk))
	named := verdictOf(t, exchangeCapture(t, modbus, desk, remote), "--broker", "10.1.0.1")
	if site.Usage != alone.Usage || trial.Without != alone.Without || named.Without != 2*alone.Without {
		t.Errorf("alone: %+v; at a site: %+v; on a desk: %+v; with --broker: %+v", alone.Usage, site.Usage, trial.Usage, named.Usage)
	}
	clitest.WantWords(t, strings.Join(trial.Assumptions, " "), "as if it were across the link", "(846 B of 2.1 kB) is left out, such as that of 10.1.0.9:502")
}

// An adoption moves only the brokers' connections into the tunnel.
func TestOtherTrafficCountsInFull(t *testing.T) {
	mqtt := exchange{"192.0.2.2:1883", append([]byte("\x30\xb1\x06\x00\x01t"), make([]byte, 814)...), nil}
	alone := verdictOf(t, exchangeCapture(t, mqtt))
	capture := exchangeCapture(t, mqtt, exchange{"192.0.2.9:502", make([]byte, 100), nil})
	v := verdictOf(t, capture)
	wantNear(t, "the other traffic", v.With-alone.With, v.Without-alone.Without, 0.001)
	clitest.WantWords(t, strings.Join(v.Assumptions, " "), "counts in full", "add --broker 192.0.2.9:502")

	named := replayText(t, capture, "--broker", "192.0.2.9:502")
	if len(adoptedIn(named)) != 2 || billOf(t, named, "after init --metered") >= v.With || strings.Contains(named, "counts in full") {
		t.Errorf("want both servers adopted, and fewer than %d bytes, in:\n%s", v.With, verdictText(named))
	}
}

func TestVerdictSaysThatMostTrafficNeedsARoute(t *testing.T) {
	mqtt := exchange{"192.0.2.2:1883", append([]byte("\x30\xb1\x06\x00\x01t"), make([]byte, 814)...), nil}
	for size, want := range map[int]bool{len(mqtt.request): false, len(mqtt.request) + 1: true} {
		v := verdictOf(t, exchangeCapture(t, mqtt, exchange{"192.0.2.9:39502", make([]byte, size), nil}))
		isRouted := v.With < v.Without/2
		if got := strings.Join(v.Assumptions, " "); isRouted != want || strings.Contains(got, "needs a route") != want {
			t.Errorf("beside %d bytes: got %+v and %q, want a route: %v", size, v.Usage, got, want)
		}
	}
}

func TestRangeNeedsNoUsualPort(t *testing.T) {
	web := tlsExchange("192.0.2.9:443", 200, 900)
	usual := verdictOf(t, exchangeCapture(t, tlsExchange("192.0.2.2:8883", 2, 2)))
	capture := exchangeCapture(t, web, tlsExchange("192.0.2.2:443", 2, 2))
	odd := verdictOf(t, capture)
	wantNear(t, "the bytes saved", odd.Without-odd.WithCertificate.High, usual.Without-usual.WithCertificate.High, 0.01)
	clitest.WantWords(t, replayText(t, capture), "adopted with the certificate", "adopt+=192.0.2.2:443 --certificate")
}

func TestOnlyTLSWithKeepalivesGetsAVerdict(t *testing.T) {
	for _, e := range []exchange{
		tlsExchange("192.0.2.2:61614", 1, 1), tlsExchange("192.0.2.2:443", 8, 4), tlsExchange("192.0.2.2:8883", 8, 4),
	} {
		clitest.WantWords(t, replayText(t, exchangeCapture(t, e)),
			certificateLabel, "TLS hides the protocol of "+e.server, "adopt+="+e.server+" --certificate")
	}

	https := exchangeCapture(t, tlsExchange("192.0.2.2:443", 200, 900))
	clitest.WantWords(t, replayText(t, https), "No verdict: replay cannot tell", "192.0.2.2:443", "A month without sheaf", "To find out")
	clitest.WantWords(t, replayText(t, https, "--json"), `"no_verdict":"replay cannot tell`)
	verdictOf(t, https, "--protocol", "tls@443")
}

// Beside an MQTT broker, HTTPS must not pass for messages that compress.
func TestRangeCountsHTTPSInFull(t *testing.T) {
	mqtt := tlsExchange("192.0.2.2:8883", 80, 4)
	before, after := verdictOf(t, exchangeCapture(t, mqtt)), verdictOf(t, exchangeCapture(t, mqtt, tlsExchange("192.0.2.2:443", 200, 900)))
	wantNear(t, "HTTPS", after.WithCertificate.High-before.WithCertificate.High, after.Without-before.Without, 0.01)
	clitest.WantWords(t, strings.Join(after.Assumptions, " "), "add --broker 192.0.2.2:443")
}

func TestVerdictNamesTrafficThatNoRouterForwards(t *testing.T) {
	const unrouted = "would not cross the link, but counts as if it did"
	for server, wants := range map[string][]string{
		"239.0.0.1:4840": {"As it is, it stays local.", "Multicast, broadcast", unrouted},
		"127.0.0.1:4840": {"As it is, it stays local.", "loopback", unrouted},
		"10.1.0.9:4840":  {"sheaf would help. ", "Traffic within one LAN", unrouted},
		"192.0.2.2:4840": {"sheaf would help. ", "(--keepalive). Next"},
	} {
		clitest.WantWords(t, replayText(t, readings(t, server, steadyTimes(100))), wants...)
	}
}

func TestOnlyABrokersPortIsAdvised(t *testing.T) {
	publish := []byte(clitest.MQTTPublish("plant/7"))
	noise := make([]byte, 1400)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // It never fails.
	request := []byte("GET /api/stats HTTP/1.1\r\nHost: broker.example.net\r\n\r\n")
	page := exchange{"192.0.2.2:18083", request, []byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")}
	for name, c := range map[string]struct {
		others []exchange
		want   string
	}{
		"a web page":       {[]exchange{page}, ""},
		"a download":       {[]exchange{{page.server, request, noise}}, ""},
		"HTTPS":            {[]exchange{tlsExchange("192.0.2.2:18084", 200, 900)}, ""},
		"a second broker":  {[]exchange{{"192.0.2.2:1999", publish, nil}}, "mqtt@1999"},
		"another protocol": {[]exchange{page, {"192.0.2.2:1999", []byte("SEND\ndestination:/a\n\nb\x00"), nil}}, "stomp@1999"},
	} {
		report := replayText(t, exchangeCapture(t, append(c.others, exchange{"192.0.2.2:1883", publish, nil})...))
		if got := regexp.MustCompile(`[\w-]+@\d+`).FindString(report); got != c.want {
			t.Errorf("the advice beside %s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdictStatesTheAssumedLogin(t *testing.T) {
	for server, want := range map[string]bool{"192.0.2.2:4222": true, "192.0.2.2:6379": false} {
		v := verdictOf(t, exchangeCapture(t, exchange{server, []byte("PING\r\n"), []byte("+OK\r\n")}))
		if got := strings.Contains(strings.Join(v.Assumptions, " "), "began before the capture"); got != want {
			t.Errorf("%s: got the assumption: %v, want %v in %q", server, got, want, v.Assumptions)
		}
	}
}
