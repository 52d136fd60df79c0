//go:build !slim

package replay

import (
	"bytes"
	"crypto/sha512"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// replayHTML returns the text of the page about a capture, and the report in JSON. It holds what
// is true of every page.
func replayHTML(t *testing.T, args ...string) (string, object) {
	t.Helper()
	path := clitest.TempFile(t, "report.html", []byte("<!doctype html>an earlier one"))
	reports, got := replayJSON(t, append(args, "--html", path)...)
	page, err := os.ReadFile(path)
	if err != nil || got.Code != cli.ExitOK || got.Stderr != "" {
		t.Fatalf("reading the page gives %v and replay gives %+v, want success without errors", err, got)
	}
	if bad := regexp.MustCompile(`<script|<img|<link|href=|src=|url\(|@import|NaN|Inf|%[sp]|-0\.0%|[\x1b\x{202e}]`).Find(page); bad != nil {
		t.Errorf("the page has %q", bad)
	}
	page = regexp.MustCompile(`<span class="word">([^<]*)</span>`).ReplaceAll(page, []byte("$1"))
	return html.UnescapeString(string(regexp.MustCompile(`(<[^>]*>|\s)+`).ReplaceAll(page, []byte(" ")))), reports[0]
}

func TestHTML(t *testing.T) {
	text, o := replayHTML(t, "--price", "4 EUR/GB", "--profile", "metered", "--events", "3", captured("fanout-20-qos1.pcap.gz"))
	link, verdict := display.Size(o["bytes_wire"].(float64)), o["verdict"].(object)
	clitest.WantWords(t, text, "sheaf would help. The link", "A month after init --metered", "all 3,480 came out identical", "extrapolated from only 3.7 s of traffic",
		fmt.Sprintf("%.2f EUR instead of %.2f EUR", verdict["money_with"], verdict["money_without"]),
		"up to the broker 1,780", "month mqtt 1,", "plant/4/alarms mqtt PUBLISH, down 800", "(17 more)",
		" 20 ms: "+link, "20 ms, as in the other sections "+link, " 0 ms: ", " 100 ms: ", "transport overhead transport headers", "at 0 seconds: ")
}

func TestHTMLShowsTheAnswerFirst(t *testing.T) {
	const packetSection = "<h2>Traffic over time"
	mqtt := exchangeCapture(t, exchange{"192.0.2.2:1883", []byte(clitest.MQTTPublish("plant/7")), nil})
	packetMode := clitest.Edited(t, meteredHub(t), "enabled = true", "enabled = false")
	for _, c := range []struct {
		name, input, flags  string
		bars, ranges        int
		isFolded, hasTopics bool
	}{
		{name: "TLS", input: adoptCapture(t, "5x10s"), bars: 4, ranges: 2, isFolded: true},
		{name: "split mode", input: sensorLog(1, 10, 1), bars: 3, isFolded: true, hasTopics: true},
		{name: "a comparison", input: sensorLog(1, 10, 1), flags: "--compare", bars: 3, hasTopics: true},
		{name: "packet mode", input: mqtt, flags: "-c " + packetMode, bars: 2, hasTopics: true},
	} {
		path := filepath.Join(t.TempDir(), "report.html")
		replayText(t, c.input, append(strings.Fields(c.flags), "--html", path)...)
		page := clitest.ReadText(t, path)
		visible := regexp.MustCompile(`(?s)<details>.*?</details>`).ReplaceAllString(page, "")

		if !regexp.MustCompile(`</small> [^.]{1,70}\.</h1>`).MatchString(page) {
			t.Errorf("%s: the headline is not one short sentence", c.name)
		}
		chart, _, _ := strings.Cut(visible, "</section>")
		if strings.Count(chart, "<rect width") != c.bars || strings.Count(chart, `class="range"`) != c.ranges {
			t.Errorf("%s: want %d bars with %d ranges in: %s", c.name, c.bars, c.ranges, chart)
		}
		if !strings.Contains(page, packetSection) || strings.Contains(visible, packetSection) == c.isFolded {
			t.Errorf("%s: want packet mode to be folded: %v", c.name, c.isFolded)
		}
		if strings.Contains(visible, "By topic") != c.hasTopics {
			t.Errorf("%s: want a visible section of topics: %v", c.name, c.hasTopics)
		}
		if !strings.Contains(visible, "By device") {
			t.Errorf("%s: the section of devices is missing or folded, want it visible", c.name)
		}
	}
}

// The report has the terminal's table of modes.
func TestHTMLShowsSplitMode(t *testing.T) {
	var log []byte
	for i := range 300 {
		log = fmt.Appendf(log, `{"t":%d,"topic":"plc","payload":"%d"}`+"\n", 1790000000+i, i)
	}
	text, o := replayHTML(t, clitest.TempFile(t, "site.log", log))
	in := o["bytes_in"].(float64)
	for _, s := range o["split"].([]any) {
		link := s.(object)["bytes_wire"].(float64)
		window := time.Duration(s.(object)["window_ns"].(float64))
		clitest.WantWords(t, text, fmt.Sprintf("split %v %[1]v %s %s", window, display.Size(link), display.Ratio(in, link)))
	}
	clitest.WantWords(t, text, "projected month split (verdict) after init --metered 20ms 20ms - ", "packet mode (default profile, window 5ms)",
		"A month with store and forward", "up to 10 s late")
	if _, body, _ := strings.Cut(text, "Would sheaf help? sheaf"); strings.Contains(body, "current") {
		t.Errorf("the page calls a setting current: %s", body)
	}
}

// A sparse sensor costs more in packet mode with the default settings, but less after init --metered.
func TestHTMLFollowsTheVerdict(t *testing.T) {
	text, o := replayHTML(t, clitest.TempFile(t, "sparse.log", []byte(sensorLog(1, 10, 300))))
	verdict := o["verdict"].(object)
	without, with := verdict["bytes_without"].(float64), verdict["bytes_with"].(float64)
	if o["bytes_wire"].(float64) <= o["bytes_in"].(float64) || strings.Contains(text, "more bytes") || strings.Contains(text, "monthly increase") {
		t.Errorf("%v bytes became %v in packet mode, and the page says: %s", o["bytes_in"], o["bytes_wire"], text)
	}
	clitest.WantWords(t, text, "sheaf would help. The link would carry "+change(without, with), "Projected monthly saving "+display.Size(without-with))

	text, _ = replayHTML(t, "--client-keepalive", "2h", clitest.TempFile(t, "rare.log", []byte(sensorLog(1, 3, 3600))))
	clitest.WantWords(t, text, "sheaf would not help. It would add bytes. The link would carry", "more bytes", "Projected monthly increase")
}

// Only the table of modes repeats a month, to compare it with the other modes.
func TestHTMLStatesEachMonthOnce(t *testing.T) {
	text, o := replayHTML(t, clitest.TempFile(t, "site.log", []byte(sensorLog(1, 10, 30))))
	summary, _, _ := strings.Cut(text, "Packet mode and split mode")
	for _, field := range []string{"bytes_without", "bytes_with"} {
		month := " " + display.Size(o["verdict"].(object)[field].(float64))
		if n := strings.Count(summary, month); n != 1 {
			t.Errorf("%s stands %d times in: %s", month, n, summary)
		}
	}
	clitest.WantWords(t, summary, "Assumptions", "sudo sheaf init --metered")
}

func TestOtherPortExplainsTheMissingSplitMode(t *testing.T) {
	publish := clitest.MQTTPublish("plant/7")
	packet := func(port uint16) []byte {
		return append([]byte{0x45, 0, 0, byte(40 + len(publish)), 0, 0, 0, 0, 64, 6, 0, 0, 10, 1, 1, 1, 10, 2, 0, 10,
			0x90, 0, byte(port >> 8), byte(port), 0, 0, 0, 1, 0, 0, 0, 1, 0x50, 0x18, 1, 0, 0, 0, 0, 0}, publish...)
	}
	other := clitest.TempFile(t, "other.pcap", classic(101, packet(1999)))
	both := clitest.TempFile(t, "both.pcap", classic(101, packet(1883), packet(1999)))
	for want, args := range map[string][]string{
		"is not predicted, because no TCP connection goes to the port of a known protocol. If a broker listens on port 1999, add --protocol mqtt@1999,": {other},
		"leaves the traffic of port 1999 to packet mode. If a broker listens on port 1999, add --protocol mqtt@1999,":                                   {both},
		"common clients time out": {both},
		"confirm_window":          {"--protocol", "mqtt@1999", other},
	} {
		page, _ := replayHTML(t, args...)
		for _, text := range []string{page, sheaf(t, nil, append([]string{"replay"}, args...)...).Stdout} {
			clitest.WantWords(t, text, want)
			if len(args) > 1 && strings.Contains(text, "If a broker listens") {
				t.Errorf("%v gives the hint: %s", args, text)
			}
		}
	}
}

// All windows have the secrets that a capture brings.
func TestHTMLOfTLS(t *testing.T) {
	skipIfShort(t)
	name := captured("recorded/mqtt-tls13-reconnect-5.pcapng.gz")
	_, o := replayHTML(t, name)
	for _, w := range o["survey"].(object)["windows"].([]any) {
		alone, _ := replayJSON(t, "--window", fmt.Sprintf("%.0fns", w.(object)["window_ns"]), name)
		if alone[0]["bytes_wire"] != w.(object)["bytes_wire"] {
			t.Errorf("%v; alone %v bytes", w, alone[0]["bytes_wire"])
		}
	}
}

func TestHTMLOfOddCaptures(t *testing.T) {
	skipIfShort(t)
	publish := clitest.MQTTPublish("</bdi><script>\u202e\"&")
	packet := append([]byte{0x45, 0, 0, byte(40 + len(publish)), 0, 0, 0, 0, 64, 6, 0, 0, 10, 1, 1, 1, 10, 2, 0, 10,
		0x90, 0, 0x07, 0x5b, 0, 0, 0, 1, 0, 0, 0, 1, 0x50, 0x18, 1, 0, 0, 0, 0, 0}, publish...)
	text, _ := replayHTML(t, clitest.TempFile(t, "<img>\x1b.pcap", classic(101, packet)))
	clitest.WantWords(t, text, `</bdi><script>\u202e"&`, `<img>\x1b.pcap`, "Would sheaf help? No verdict: the traffic lasts less than a second", "10.1.1.1")
	text, _ = replayHTML(t, clitest.TempFile(t, "empty.pcap", classic(101)))
	clitest.WantWords(t, text, "There was nothing to replay")
	replayHTML(t, captured("odd.pcap"))
}

func TestHTMLAndLiveRefuse(t *testing.T) {
	content := classic(101, datagram("one"))
	capture, page := clitest.TempFile(t, "a.pcap", content), filepath.Join(t.TempDir(), "report.html")
	for want, args := range map[string][]string{
		"names the page to write":      {"--html", capture},
		"would overwrite the input":    {"--html", capture, capture},
		"not 2":                        {"--html", page, capture, capture},
		"a separate file":              {"--html", page, "--out", page, capture},
		"cannot be written":            {"--html", filepath.Join(page, "x"), "--live", "absent0"},
		"no space left":                {"--html", "/dev/full", capture},
		"no such interface":            {"--html", page, "--live", "absent0"},
		"combined with a capture file": {"--live", "absent0", capture},
		"combined with --live":         {"--live", "absent0", "--out", page},
	} {
		if got := sheaf(t, nil, append([]string{"replay"}, args...)...); got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, want) {
			t.Errorf("%q: %+v, want %q", args, got, want)
		}
	}
	left, _ := os.ReadFile(capture)
	if _, err := os.Stat(page); err == nil || !bytes.Equal(left, content) {
		t.Error("a page was left, or the capture changed")
	}
}

func TestTrafficChartsShareScale(t *testing.T) {
	charts := timelineCharts(&replay.Timeline{Step: time.Second, Steps: []replay.Share{{BytesIn: 1000, BytesWire: 200}}})
	if before, after := charts[0], charts[1]; !slices.Equal(before.YTicks, after.YTicks) || before.Bars[0].Y != 5*after.Bars[0].Y {
		t.Errorf("got %+v", charts)
	}
}

func TestChartFits(t *testing.T) {
	var c chart
	marks := []chartMark{{Y: 7000}, {Y: 4000}}
	c.fit(marks, 5, display.Size)
	if top := c.YTicks[len(c.YTicks)-1]; top != (chartMark{Y: -chartHeight, Text: "8 kB"}) || marks[1].Y != -chartHeight/2 {
		t.Errorf("%v on %v", marks, c.YTicks)
	}
}

func TestHTMLListsTheAdvice(t *testing.T) {
	for input, wants := range map[string][]string{
		adoptCapture(t, "5x10s"): {
			"<li>All traffic crosses one link.", "<pre>" + initCommand + "</pre><pre>sudo sheaf set adopt+=",
			"<pre>sudo sheaf set split.window=4s split.confirm_window=4s</pre>", "3.4 to 1.4x less",
			"The month with longer windows as well can differ because it is for decrypted TLS.",
		},
		clitest.ReadText(t, captured("telemetry-40.pcap.gz")): {
			"The month with longer windows can differ because it is for an adopted broker",
		},
		exchangeCapture(t, tlsExchange("192.0.2.2:443", 200, 900)): {
			"<li>A month without sheaf", "<pre>sheaf peer list --bill</pre>",
		},
	} {
		path := filepath.Join(t.TempDir(), "report.html")
		replayText(t, input, "--html", path)
		page := regexp.MustCompile(`</?span[^>]*>`).ReplaceAllString(clitest.ReadText(t, path), "")
		clitest.WantWords(t, page, wants...)
		if block := regexp.MustCompile(`<pre>[^<]*\n`).FindString(page); block != "" {
			t.Errorf("a block has several lines: %s", block)
		}
	}
}

func TestChangesRunFromLowToHigh(t *testing.T) {
	for r, want := range map[replay.Range]string{
		{Low: 25, High: 25}:   "75.0% fewer bytes",
		{Low: 25, High: 50}:   "between 50.0% and 75.0% fewer bytes",
		{Low: 25, High: 150}:  "between 75.0% fewer bytes and 50.0% more bytes",
		{Low: 125, High: 150}: "between 25.0% and 50.0% more bytes",
	} {
		if got := changeRange(100, r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHTMLKeepsFlagsAndKeysWhole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report.html")
	replayText(t, sensorLog(1, 10, 30), "--html", path)
	_, body, _ := strings.Cut(clitest.ReadText(t, path), "<body>")
	body = regexp.MustCompile(`<span[^>]*>[^<]*</span>`).ReplaceAllString(body, "")
	if loose := regexp.MustCompile(`--metered|--keepalive|confirm_window`).FindAllString(body, -1); loose != nil {
		t.Errorf("words that a browser may break: got %q, want none", loose)
	}
}

func TestHTMLAdvisesNoFlagThatItRefuses(t *testing.T) {
	text, _ := replayHTML(t, clitest.TempFile(t, "site.log", []byte(sensorLog(1, 10, 30))))
	clitest.WantWords(t, text, "For several sites, replace --html by --sites topic:LEVEL.")
}

func TestSignedPercent(t *testing.T) {
	for difference, want := range map[float64]string{-0.0004: "0.0%", 0.0004: "0.0%", -0.0006: "-0.1%", 0.25: "+25.0%"} {
		if got := signedPercent(difference); got != want {
			t.Errorf("signedPercent(%v) = %q, want %q", difference, got, want)
		}
	}
}

func TestStoppedReplayProjectsNoMonth(t *testing.T) {
	log := sensorLog(1, 12, 1) + `{"t":1790000013,"topic":"a","qos":3,"payload":"1"}` + "\n" + sensorLog(1, 50, 1)
	path := filepath.Join(t.TempDir(), "report.html")
	got := sheaf(t, strings.NewReader(log), "replay", "-", "--price", "1 EUR/GB", "--html", path)
	for name, text := range map[string]string{"the text": got.Stdout, "the page": clitest.ReadText(t, path)} {
		clitest.WantWords(t, text, "stopped after")
		if month := regexp.MustCompile(`[\d.]+ [MGT]B\b`).FindString(text); month != "" {
			t.Errorf("%s: got a month of %s, want none", name, month)
		}
	}
}

// A status that repeats has the most bytes without sheaf, but a short random key has the most with it.
func TestTopicsAndDevicesAreRankedByCost(t *testing.T) {
	var log strings.Builder
	for i := range 60 {
		fmt.Fprintf(&log, `{"t":%d,"client":"pump","topic":"a/status","payload":"%s"}`+"\n", 1790000000+2*i, strings.Repeat("idle ", 200))
		fmt.Fprintf(&log, `{"t":%d,"client":"<lock>","topic":"a/key","hex":"%x"}`+"\n", 1790000001+2*i, sha512.Sum512([]byte{byte(i)}))
	}
	page, _ := replayHTML(t, "--events", "1", clitest.TempFile(t, "site.log", []byte(log.String())))
	clitest.WantWords(t, page, "a/key mqtt PUBLISH, up 60", "projected month <lock> ")
	for _, text := range []string{page, replayText(t, log.String(), "--events", "1")} {
		if !strings.Contains(text, "a/key") || strings.Contains(text, "a/status") {
			t.Errorf("want only the topic a/key in: %s", text)
		}
	}
}

func TestHTMLNamesTheClientsOfALog(t *testing.T) {
	log := sensorLog(1, 5, 1) + sensorLog(2, 5, 1) + `{"t":1790000002,"topic":"a","payload":""}`
	page, _ := replayHTML(t, clitest.TempFile(t, "site.log", []byte(log)))
	clitest.WantWords(t, page, "plant-1-a", "plant-2-a", "(no client name)")
	if strings.Contains(page, "10.100.") {
		t.Errorf("want no made-up address in: %s", page)
	}
}

func TestHTMLHasEachShareOfTheBudget(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report.html")
	text := replayText(t, sensorLog(1, 10, 1), "--budget", "100 MB", "--html", path)
	share := regexp.MustCompile(`\d+% of the budget of [\d.]+ MB`)
	got := share.FindAllString(clitest.ReadText(t, path), -1)
	verdict, _, _ := strings.Cut(text, "Assumed:")
	if want := share.FindAllString(verdict, -1); len(want) != 3 || !slices.Equal(got, want) {
		t.Errorf("got the shares %q, want the three of the text report: %q", got, want)
	}
	clitest.WantWords(t, budgetShare(replay.Range{Low: 259, High: 1500}, 1000), "25 to 150% of the budget")
}
