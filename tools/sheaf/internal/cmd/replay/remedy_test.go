package replay

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// billOf returns the bytes of the month with the given label in a report.
func billOf(t *testing.T, report, label string) uint64 {
	t.Helper()
	m := regexp.MustCompile(`A month ` + label + `: +([\d.]+) MB`).FindStringSubmatch(report)
	if m == nil {
		t.Fatalf("no month %s in:\n%s", label, report)
	}
	megabytes, err := strconv.ParseFloat(m[1], 64)
	clitest.Must(t, err)
	return uint64(megabytes * 1e6)
}

// loadLog returns a log of a benchmark's site, with as many messages as train its live gateways.
func loadLog(l sites.Load) string {
	var log strings.Builder
	for device := range l.Devices {
		next := l.Readings(device)
		for i := range 400 / l.Devices {
			at := l.Interval * time.Duration(i*l.Devices+device) / time.Duration(l.Devices)
			topic, body := next()
			fmt.Fprintf(&log, `{"t":%v,"client":"c%d","qos":%d,"topic":%q,"hex":"%x"}`, at.Seconds(), device, l.QoS, topic, body)
		}
	}
	return log.String()
}

func TestStoreAndForwardMatchesTheBenchmarks(t *testing.T) {
	table, err := results.Read("../../../../../docs/data/sites.csv")
	clitest.Must(t, err)
	for name, input := range map[string]string{
		"wake10": clitest.ReadText(t, wakers),
		"5x10s":  loadLog(sites.LoadNamed("5x10s")),
		"20x60s": loadLog(sites.LoadNamed("20x60s")),
		"plc":    loadLog(sites.LoadNamed("plc")),
	} {
		megabytes, err := strconv.ParseFloat(table.Get(sites.LoadNamed(name).Title, "store and forward"), 64)
		clitest.Must(t, err)
		got := billOf(t, replayText(t, input), "with store and forward")
		t.Logf("%s: %d bytes, and %v MB live", name, got, megabytes)
		wantNear(t, name, got, uint64(megabytes*1e6), 0.2)
	}
}

func TestVerdictOffersTheRemedyThatSavesMost(t *testing.T) {
	const windows, storing = "with longer windows", "with store and forward"
	var bursts strings.Builder
	for i := range 300 {
		fmt.Fprintf(&bursts, `{"t":%v,"topic":"a","payload":"%d"}`, float64(i/10*60)+float64(i%10)/20, i)
	}
	for _, c := range []struct {
		name, input string
		want        []string // want is empty if there is no remedy.
	}{
		{"short bursts", bursts.String(), []string{windows, "up to 1 s late", "split.window=1s split.confirm_window=1s"}},
		{"a message a second", sensorLog(1, 60, 1), []string{storing, "up to 10 s late", "docs/store-and-forward.md"}},
		{"a connection for each message", clitest.ReadText(t, wakers), []string{storing, "up to 10 s late"}},
		{"no MQTT", exchangeCaptureEvery(t, time.Second, 60, exchange{"192.0.2.2:4222", []byte("PUB a 2\r\n21\r\n"), nil}), []string{windows, "up to 4 s late"}},
		{"rare messages", sensorLog(1, 10, 300), nil},
		{"rare messages over TLS", adoptCapture(t, "1x30s"), []string{"adopted with the certificate"}},
	} {
		text := verdictText(replayText(t, c.input))
		clitest.WantWords(t, text, c.want...)
		if strings.Contains(text, " s late") {
			clitest.WantWords(t, text, "every message", "also a request at QoS 0", "split.urgent")
		}
		if bills := strings.Count(text, "  A month "); bills != 2+min(len(c.want), 1) {
			t.Errorf("%s: %d bills in:\n%s", c.name, bills, text)
		}
	}
}

// windowedHub returns the file of a hub that gives its sites windows of 4 s.
func windowedHub(t *testing.T) string {
	t.Helper()
	return clitest.Edited(t, meteredHub(t), "enabled = true", "window = '4s'\nconfirm_window = '4s'")
}

// The month with the remedy is the verdict that its command leads to, and not a row of the table of modes.
func TestRemedyHoldsOnceItIsSet(t *testing.T) {
	capture := exchangeCaptureEvery(t, time.Second, 60,
		exchange{"192.0.2.2:4222", []byte("PUB a 2\r\n21\r\n"), nil}, exchange{"10.1.0.9:502", make([]byte, 12), make([]byte, 49)})
	hub := windowedHub(t)
	wantNear(t, "the remedy", billOf(t, replayText(t, capture), "with longer windows"), verdictOf(t, capture, "-c", hub).With, 0.005)
}

func TestVerdictThatNeedsTheRemedy(t *testing.T) {
	var log strings.Builder
	for i := range 60 {
		fmt.Fprintf(&log, `{"t":%d,"topic":"a","payload":"1"}`, i)
	}
	clitest.WantWords(t, replayText(t, log.String(), "--carrier-overhead", "200"), "sheaf would help if messages may be late.", "sudo sheaf init --metered")
	if verdictOf(t, log.String(), "--carrier-overhead", "200").Helps {
		t.Error("helps must describe the month after init --metered")
	}
}

// longLog returns the log of twenty sensors that together publish four messages a second.
func longLog(messages int) string {
	var log strings.Builder
	for i := range messages {
		fmt.Fprintf(&log, `{"t":%v,"topic":"s/%d","payload":"%d"}`, float64(i)/4, i%20, i*7%50)
	}
	return log.String()
}

// The long log has more packets than the table of modes takes. Its month is lower, because the codec has learnt more.
func TestLongRecordingGetsTheSameRemedy(t *testing.T) {
	const label = "with store and forward"
	short := billOf(t, replayText(t, longLog(2400)), label)
	long := billOf(t, replayText(t, longLog(maxSplitPackets/2+1)), label)
	if long > short || long < short*2/3 {
		t.Errorf("the month %s is %d bytes for the long log, want a little less than the short one's %d", label, long, short)
	}
}

// BenchmarkReport measures whole commands.
func BenchmarkReport(b *testing.B) {
	for _, c := range []struct {
		name, stdin string
		args        []string
	}{
		{"small", "", []string{captured("telemetry-40.pcap.gz")}},
		{"html", "", []string{captured("telemetry-40.pcap.gz"), "--html", filepath.Join(b.TempDir(), "report.html")}},
		{"keys", "", []string{captured("recorded/mqtt-mtls13-telemetry-20-qos1.pcapng.gz")}},
		{"long", longLog(80_000), []string{"-"}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				var stderr strings.Builder
				args := append([]string{"replay"}, c.args...)
				if code := cli.Execute(newRoot(), args, strings.NewReader(c.stdin), io.Discard, &stderr); code != cli.ExitOK {
					b.Fatalf("exit code %d: %s", code, &stderr)
				}
			}
		})
	}
}
