package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// sensorLog returns the log of one site, whose sensor publishes at QoS 1 with a period in seconds.
func sensorLog(site, messages, period int) string {
	var log strings.Builder
	for i := range messages {
		fmt.Fprintf(&log, `{"t":%d.5,"client":"plant-%d-a","topic":"site/plant-%[2]d/temp","qos":1,"payload":{"c":%d}}`+"\n", 1790000000+i*period, site, 20+i%7)
	}
	return log.String()
}

// replayText returns the report on standard input.
func replayText(t *testing.T, input string, flags ...string) string {
	t.Helper()
	got := sheaf(t, strings.NewReader(input), append([]string{"replay", "-"}, flags...)...)
	if got.Code != cli.ExitOK || withoutNotes(got.Stderr) != "" {
		t.Fatalf("replay %q gives %+v, want success without errors", flags, got)
	}
	return got.Stdout
}

func verdictOf(t *testing.T, input string, flags ...string) *verdict {
	t.Helper()
	var res result
	clitest.Must(t, json.Unmarshal([]byte(replayText(t, input, append(flags, "--json")...)), &res))
	if res.Verdict == nil {
		t.Fatalf("%q: no verdict: %s", flags, res.NoVerdict)
	}
	return res.Verdict
}

func wantNear(t *testing.T, what string, got, want uint64, tolerance float64) {
	t.Helper()
	if math.Abs(float64(got)/float64(want)-1) > tolerance {
		t.Errorf("%s: got %d, want %d within %v%%", what, got, want, 100*tolerance)
	}
}

// The month has 86,400 times a PUBLISH, a PUBACK and an ACK, however short the log is.
func TestMonthOfAShortLog(t *testing.T) {
	const exchange = 3*52 + len(`site/plant-1/temp{"c":20}`) + 6 + 4
	for _, messages := range []int{3, 20} {
		wantNear(t, "without sheaf", verdictOf(t, sensorLog(1, messages, 30)).Without, uint64(86400*exchange), 0.001)
	}
}

func TestSparseLogHasPingsOnBothSides(t *testing.T) {
	log := sensorLog(1, 24, 290)
	usual, rare := verdictOf(t, log), verdictOf(t, log, "--client-keepalive", "20m")
	const pingsPerMessage, pingBytes = 4, 54 + 54 + 52
	wantNear(t, "the pings", usual.Without-rare.Without, 30*86400/290*pingsPerMessage*pingBytes, 0.01)
	if !usual.Helps || usual.With <= rare.With {
		t.Errorf("got %+v, and %+v with rare pings", usual.Usage, rare.Usage)
	}
}

func TestEachSiteHasItsOwnLink(t *testing.T) {
	var log string
	for site := range 5 {
		log += sensorLog(site, 10, 30)
	}
	alone := verdictOf(t, sensorLog(1, 10, 30))
	for _, rule := range []string{"topic:2", "client:2"} {
		fleet := verdictOf(t, log, "--sites", rule)
		wantNear(t, rule+", the median", fleet.MedianSite.With, alone.With, 0.02)
		wantNear(t, rule+", the fleet", fleet.With, 5*alone.With, 0.02)
	}
	log += sensorLog(9, 60, 5) + `{"t":1790000001,"topic":"status","payload":""}`
	clitest.WantWords(t, replayText(t, log, "--sites", "topic:2", "--budget", "20 MB"),
		"most expensive plant-9", "fleet 6 sites", "without a site (1 message)", "1 site would exceed the budget")
}

func TestSitesOfACapture(t *testing.T) {
	skipIfShort(t)
	capture := clitest.ReadText(t, captured("telemetry-40.pcap.gz"))
	one, subnet, each := verdictOf(t, capture), verdictOf(t, capture, "--sites", "address/24"), verdictOf(t, capture, "--sites", "address")
	wantNear(t, "without sheaf", each.Without, one.Without, 0.001)
	if subnet.Usage != one.Usage || len(each.Sites) != 40 || each.With <= one.With {
		t.Errorf("one link: %+v; one subnet: %+v; %d addresses: %+v", one.Usage, subnet.Usage, len(each.Sites), each.Usage)
	}
}

// The sites are replayed after the whole capture, and must still find its session keys.
func TestSitesOfATLSCapture(t *testing.T) {
	skipIfShort(t)
	capture := clitest.ReadText(t, captured("recorded/mqtt-tls13-reconnect-5.pcapng.gz"))
	wantNear(t, "with sheaf", verdictOf(t, capture, "--sites", "address/8").With, verdictOf(t, capture).With, 0.001)
}

// verdictText returns the verdict of a report, up to the empty line before the tables.
func verdictText(report string) string {
	_, text, _ := strings.Cut(report, "\nVerdict: ")
	text, _, _ = strings.Cut(text, "\n\n")
	return text + "\n"
}

func TestVerdictBeginsTheReport(t *testing.T) {
	log := sensorLog(1, 10, 300)
	v := verdictOf(t, log)
	report := replayText(t, log, "--price", "1 EUR/MB")
	clitest.WantWords(t, report, `qos from "qos" Verdict: `, fmt.Sprintf("split 20ms 20ms - - - %s %s verdict", display.Size(float64(v.With)), ratio(v.Usage)))
	end := verdictText(report)
	priced := func(n uint64) string { return fmt.Sprintf("%s, %.2f EUR", display.Size(float64(n)), float64(n)/1e6) }
	clitest.WantWords(t, end, "sheaf would help.", "without sheaf: "+priced(v.Without), "after init --metered: "+priced(v.With),
		"one link", "Each site has one client", "keepalive of 60 s", "sudo sheaf init --metered")
	if strings.Count(end, "\n") > 12 {
		t.Errorf("the verdict is too long:\n%s", end)
	}
	costly := replayText(t, sensorLog(1, 3, 3600), "--client-keepalive", "2h")
	if !strings.Contains(costly, "sheaf would not help.") || strings.Contains(costly, "sudo sheaf init") {
		t.Errorf("want the verdict that sheaf would not help, and no init command, in:\n%s", costly)
	}
}

// meteredHub returns the configuration file of "sheaf init --metered" with a subnet.
func meteredHub(t *testing.T) string {
	t.Helper()
	hub := filepath.Join(t.TempDir(), "sheaf.toml")
	_, err := enrol.Init(enrol.InitOptions{
		Config: hub, Name: "hub", Listen: ":4747", Endpoint: "gw.example.net:4747", Metered: true,
		Pool: []netip.Prefix{netip.MustParsePrefix("10.99.0.0/16")}, Subnets: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")},
	})
	clitest.Must(t, err)
	return hub
}

func TestVerdictHasTheSettingsOfInit(t *testing.T) {
	skipIfShort(t)
	hub := meteredHub(t)
	adopting := clitest.Edited(t, hub, "[sites]", "[sites]\nadopt = ['10.2.0.10:1883']")
	capture := clitest.ReadText(t, captured("telemetry-40.pcap.gz"))
	if got, want := verdictOf(t, capture).Usage, verdictOf(t, capture, "-c", adopting).Usage; got != want {
		t.Errorf("got %+v, but %+v with the configuration that the advised commands write", got, want)
	}

	log := sensorLog(1, 60, 1)
	slower := clitest.Edited(t, hub, "enabled = true", "window = '3s'\nconfirm_window = '3s'\nserver = '10.99.0.1:1883'")
	clitest.WantWords(t, replayText(t, log, "-c", slower), "split 3s 3s", "with your settings, in split mode")
	if got, before := verdictOf(t, log, "-c", slower).With, verdictOf(t, log).With; got > before/2 {
		t.Errorf("the sites' windows change %d bytes only to %d", before, got)
	}
	off := clitest.Edited(t, hub, "enabled = true", "enabled = false")
	clitest.WantWords(t, replayText(t, log, "-c", off), "with your settings, in packet mode")
}

// wakers is a capture of ten devices without TLS, each of which connects once a minute for one message.
const wakers = "../../../../replay/testdata/reconnecting-100ms.pcap.zst"

// Live gateways carry 35 to 50 % more for such devices if their broker is adopted, as the verdict advises.
func TestVerdictIsForAnAdoptedBroker(t *testing.T) {
	capture, hub := clitest.ReadText(t, wakers), meteredHub(t)
	advised, routed := verdictOf(t, capture), verdictOf(t, capture, "-c", hub)
	wantNear(t, "the adopted broker", advised.With, routed.With*135/100, 0.05)
}

// A budget that a routed site has met in a job's check stays met.
func TestBudgetCheckIsForARoutedBroker(t *testing.T) {
	budget := fmt.Sprint(verdictOf(t, clitest.ReadText(t, wakers)).With*85/100, "B/month")
	if got := clitest.Run(t, New(), nil, "--check", "--budget", budget, wakers); got.Code != 0 {
		t.Errorf("replay --check gives %+v, want success within the budget", got)
	}
}

func TestReplayUsesTheSettingsFromTheHub(t *testing.T) {
	state := filepath.Join(t.TempDir(), "state")
	const settings = `{"version":1,"split":{"enabled":true,"window":"3s","confirm_window":"2s"}}`
	clitest.WriteText(t, state+".settings", fmt.Sprintf(`{"version":1,"good":%q}`, settings))
	site := clitest.Edited(t, clitest.NewPair(t, "127.0.0.1:1").Clients, "control =", fmt.Sprintf("settings_from = 'broker'\nstate_file = %q\ncontrol =", state))
	clitest.WantWords(t, replayText(t, sensorLog(1, 5, 1), "-c", site), "split 3s 2s", "with your settings, in split mode")
}

// The benchmarks run real gateways for a simulated day. Their quietest site is the hardest to predict.
func TestVerdictMatchesTheBenchmarks(t *testing.T) {
	table, err := results.Read("../../../../../docs/data/months.csv")
	clitest.Must(t, err)
	c := slices.MaxFunc(sites.Cases, func(a, b sites.Case) int { return cmp.Compare(a.Load.Interval, b.Load.Interval) })
	var log strings.Builder
	next := c.Load.Readings(0)
	for i := range 100 {
		topic, body := next()
		fmt.Fprintf(&log, `{"t":%v,"qos":%d,"topic":%q,"hex":"%x"}`, float64(i)*c.Load.Interval.Seconds(), c.Load.QoS, topic, body)
	}
	v := verdictOf(t, log.String(), "--client-keepalive", c.Load.Keepalives[0].String(), "--keepalive", "50s")
	for column, got := range map[string]uint64{"plain": v.Without, "split mode": v.With} {
		megabytes, err := strconv.ParseFloat(table.Get(c.Title(), column), 64)
		clitest.Must(t, err)
		wantNear(t, column, got, uint64(megabytes*1e6), 0.05)
	}
}

func TestVerdictErrors(t *testing.T) {
	const log = "t,topic,payload\n1e9,a/b,1\n1000000009,a/b,2\n"
	for _, c := range []struct{ input, flags, want string }{
		{log, "--sites plant", "expected topic:LEVEL"},
		{log, "--sites topic:3", "no topic has that many levels"},
		{log, "--sites client", "does not name its clients"},
		{log, "--sites address", "has no addresses"},
		{log, "--sites topic:1 --compare", "describe one link"},
		{log, "--sites topic:1 other.log", "exactly one file"},
		{log, "--client-keepalive 65536s", "expected whole seconds"},
		{log, "--client-keepalive 1ms", "expected whole seconds"},
		{string(classic(101, datagram("one"))), "--sites topic:1", "found by address"},
	} {
		got := sheaf(t, strings.NewReader(c.input), strings.Fields("replay - "+c.flags)...)
		if got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, c.want) {
			t.Errorf("%s: got %+v, want %q", c.flags, got, c.want)
		}
	}
	clitest.WantWords(t, replayText(t, sensorLog(1, 1, 1), "--client-keepalive", "65535s"), "No verdict: the traffic lasts less than a second")
}

// Large messages are compressed once for the report and once for the verdict, unless --split asks for every window.
func TestLargeMessagesSkipTheWindows(t *testing.T) {
	skipIfShort(t)
	var log string
	for i := range 3 {
		log += fmt.Sprintf(`{"t":%d,"topic":"a","payload":%q}`, 1790000000+i, strings.Repeat("0123456789", 7000))
	}
	var quick, slow result
	clitest.Must(t, json.Unmarshal([]byte(replayText(t, log, "--json")), &quick), json.Unmarshal([]byte(replayText(t, log, "--json", "--split")), &slow))
	if !quick.SplitOmitted || len(slow.Split) != len(splitWindows) || quick.Verdict.Usage != slow.Verdict.Usage {
		t.Errorf("got %+v and %+v, but %+v and %+v with --split", quick.Split, quick.Verdict.Usage, slow.Split, slow.Verdict.Usage)
	}
}

// Two reports span one period, but the month has one report in each. The tables must agree with the verdict on that.
func TestMonthOfAShortCapture(t *testing.T) {
	ping := exchange{"192.0.2.2:1883", []byte{0xc0, 0}, []byte{0xd0, 0}}
	capture := exchangeCaptureEvery(t, 2*time.Minute, 2, ping)
	var res result
	clitest.Must(t, json.Unmarshal([]byte(replayText(t, capture, "--json", "--price", "1 EUR/GB")), &res))

	const want = 30 * 86400 / 120 * 2 * 42
	wantNear(t, "the verdict without sheaf", res.Verdict.Without, want, 0.001)
	wantNear(t, "the table without sheaf", res.Bill.MonthPlain.Bytes, want, 0.001)
	clitest.WantWords(t, strings.Join(res.Verdict.Assumptions, " "), "pause of 2 min 0 s also follows its last packet")
}
