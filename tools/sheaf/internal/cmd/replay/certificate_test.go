package replay

import (
	"bytes"
	"encoding/binary"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/clitest"
)

// adoptCapture returns the counted minutes of a site of TestBenchSites, with TLS and without sheaf.
func adoptCapture(t *testing.T, name string) string {
	return clitest.ReadText(t, captured("adopt/"+name+".pcap.zst"))
}

// rewritten returns a capture that has each packet as often as copies says, given its number and its time.
func rewritten(t *testing.T, capture string, copies func(n int, at time.Duration) int) string {
	t.Helper()
	in, err := pcap.NewReader(strings.NewReader(capture))
	clitest.Must(t, err)
	var file bytes.Buffer
	out, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	var clock pcap.Clock
	for n := 0; ; n++ {
		p, err := in.Next()
		if err == io.EOF {
			return file.String()
		}
		clitest.Must(t, err)
		for range copies(n, clock.At(p.Time)) {
			clitest.Must(t, out.Write(p.Time, p.Data))
		}
	}
}

// coldStart is how far a settled site's bill may lie below its range, in bytes. The capture of the idle site has only
// three commands, each of which opens a stream and meets a compression that has learnt nothing.
var coldStart = map[string]uint64{"idle30": 850_000}

func TestRangeContainsTheLiveBills(t *testing.T) {
	skipIfShort(t)
	table, err := results.Read("../../../../../docs/data/adopt.csv")
	clitest.Must(t, err)
	for name, isSensors := range map[string]bool{"5x10s": true, "1x30s": true, "plc": false, "idle30": false, "wake10": false} {
		megabytes, err := strconv.ParseFloat(table.Get(sites.LoadNamed(name).Title, "adopted with the certificate"), 64)
		clitest.Must(t, err)
		live, whole := uint64(megabytes*1e6), adoptCapture(t, name)
		r := verdictOf(t, whole).WithCertificate
		if live+coldStart[name] < r.Low || live > r.High || isSensors && r.High > 3*r.Low {
			t.Errorf("%s: got %+v, and the live bill is %d", name, r, live)
		}
		for damage, copies := range map[string]func(int, time.Duration) int{
			"repeated packets": func(n int, _ time.Duration) int { return 1 + n%5/4 },
			"missing packets":  func(n int, _ time.Duration) int { return 1 - n%37/36 },
		} {
			if r := verdictOf(t, rewritten(t, whole, copies)).WithCertificate; live+coldStart[name] < r.Low || live > r.High {
				t.Errorf("%s with %s: got %+v, and the live bill is %d", name, damage, r, live)
			}
		}
	}
}

// lastRange returns the label and the megabytes of the last range in a verdict.
func lastRange(t *testing.T, report string) (label string, low, high float64) {
	t.Helper()
	m := regexp.MustCompile(`A month (.*): +([\d.]+) MB to ([\d.]+) MB.*\nAssumed`).FindStringSubmatch(report)
	if m == nil {
		t.Fatalf("no range in:\n%s", report)
	}
	low, err := strconv.ParseFloat(m[2], 64)
	clitest.Must(t, err)
	high, err = strconv.ParseFloat(m[3], 64)
	clitest.Must(t, err)
	return m[1], low, high
}

// Windows save an idle site nothing, so its bill with them must lie in its only range.
func TestRangeWithWindowsContainsTheLiveBills(t *testing.T) {
	table, err := results.Read("../../../../../docs/data/adopt.csv")
	clitest.Must(t, err)
	for name, want := range map[string]string{"5x10s": "with longer windows as well", "idle30": certificateLabel} {
		live, err := strconv.ParseFloat(table.Get(sites.LoadNamed(name).Title, "the same with 4 s windows"), 64)
		clitest.Must(t, err)
		label, low, high := lastRange(t, replayText(t, adoptCapture(t, name)))
		if label != want || live+float64(coldStart[name])/1e6 < low || live > high {
			t.Errorf("%s: a month %s takes %v to %v MB, and the live bill is %v", name, label, low, high, live)
		}
	}
}

func TestRangeWithWindowsOnAnotherPort(t *testing.T) {
	port := func(n uint16) string { return string(binary.BigEndian.AppendUint16(nil, n)) }
	usual := rewritten(t, adoptCapture(t, "5x10s"), func(int, time.Duration) int { return 1 })
	report := replayText(t, strings.ReplaceAll(usual, port(8883), port(8999)))
	clitest.WantWords(t, report, ":8999 --certificate", "split.window=4s")

	_, want, _ := lastRange(t, replayText(t, usual))
	_, got, _ := lastRange(t, report)
	wantNear(t, "the low end", uint64(got*1e6), uint64(want*1e6), 0.02)
}

func TestHeadingsSayThatTLSIsLeftEncrypted(t *testing.T) {
	capture, keys := split(t, securedFile("mqtt-tls13-reconnect-5"))
	keyLog := func(lines []byte) []string { return []string{"--keylog", clitest.TempFile(t, "keys", lines)} }
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{nil, "with TLS left encrypted"},
		{[]string{"--sites", "address/24"}, "with TLS left encrypted"},
		{keyLog(keys[:len(keys)/2]), "with some TLS left encrypted"},
		{keyLog(keys), ""},
	} {
		report := replayText(t, string(capture), c.flags...)
		headings := regexp.MustCompile(`\n\n\w.*:\n`).FindAllString(report, -1)
		isWrong := func(s string) bool { return regexp.MustCompile(`with .*encrypted`).FindString(s) != c.want }
		if len(headings) == 0 || slices.ContainsFunc(headings, isWrong) {
			t.Errorf("%q: got %q, want %q in each", c.flags, headings, c.want)
		}
	}
}

// The first 20 s have only pings, and end before the tunnel would send a heartbeat or a keepalive.
func TestShortCaptureOfAnIdleSiteHasItsHeartbeats(t *testing.T) {
	const heartbeats, leastExchange = 30 * 86400 / 64, 2 * 35
	short := rewritten(t, adoptCapture(t, "idle30"), func(_ int, at time.Duration) int { return 1 - min(int(at/(20*time.Second)), 1) })
	if r := verdictOf(t, short).WithCertificate; r.Low < heartbeats*leastExchange || r.High > 12e6 {
		t.Errorf("got %+v", r)
	}
}

func TestVerdictShowsTheRange(t *testing.T) {
	capture := adoptCapture(t, "1x30s")
	clitest.WantWords(t, replayText(t, capture, "--price", "1 EUR/MB"), "would help if you adopt the broker with its certificate",
		"A month adopted with the certificate: ", " MB to ", " EUR to ", "from typical bodies to ones that do not compress")
	if v := verdictOf(t, capture); v.Helps || v.With < v.WithCertificate.High {
		t.Errorf("helps and bytes_with must still describe encrypted traffic: %+v", v.Usage)
	}
	unencrypted := clitest.ReadText(t, captured("fanout-10-ipv6.pcap.gz"))
	if report := replayText(t, unencrypted, "--json"); strings.Contains(report, "with_certificate") {
		t.Errorf("want no with_certificate in the report of an unencrypted capture:\n%s", report)
	}
}

// Adoption moves only the broker's connections into the tunnel, so other traffic counts in full, however well it compresses.
func TestRangeIncludesOtherTraffic(t *testing.T) {
	const fileHeader = 24
	alone := rewritten(t, adoptCapture(t, "1x30s"), func(int, time.Duration) int { return 1 })
	var other bytes.Buffer
	out, err := pcap.NewWriter(&other)
	clitest.Must(t, err)
	clitest.Must(t, out.Write(time.Unix(1, 0), datagram(strings.Repeat("a", 200)))) // Replay moves it to the time of the last packet.
	before, after := verdictOf(t, alone), verdictOf(t, alone+other.String()[fileHeader:])
	wantNear(t, "the other traffic", after.WithCertificate.High-before.WithCertificate.High, after.Without-before.Without, 0.01)
}

func TestRangeOfAFleetIsTheSumOfItsSites(t *testing.T) {
	v := verdictOf(t, clitest.ReadText(t, securedFile("mqtt-tls13-reconnect-5")), "--sites", "address")
	var low, high uint64
	for _, s := range v.Sites {
		low, high = low+s.WithCertificate.Low, high+s.WithCertificate.High
	}
	if r := v.WithCertificate; low == 0 || r.Low != low || r.High != high {
		t.Errorf("got %+v, and the sites have %d to %d", r, low, high)
	}
}
