package replay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/pcap/pcaptest"
	"sheaf/tools/replay/msglog"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// withoutNotes removes the notes that --check prints for a faultless log.
func withoutNotes(stderr string) string {
	return regexp.MustCompile(`(?m)^sheaf: .*: note: (records:|fields:|the messages were sorted) .*\n`).ReplaceAllString(stderr, "")
}

func resultOf(t *testing.T, input string, flags ...string) (res result) {
	t.Helper()
	clitest.Must(t, json.Unmarshal([]byte(replayText(t, input, append(flags, "--json")...)), &res))
	return res
}

func TestAmbiguousInputHasNoVerdict(t *testing.T) {
	twoClocks := steadyTimes(20)
	for i := range twoClocks {
		twoClocks[i] = twoClocks[i].Add(time.Duration(i%2) * time.Hour)
	}
	stray := sensorLog(1, 20, 1) + `{"t":1790003600,"topic":"a","payload":""}`
	for _, c := range []struct{ input, flag, value string }{
		{strings.ReplaceAll(sensorLog(1, 5, 1), "topic", "destination"), "--fields", "topic=destination"},
		{stray, "--gaps", "keep"},
		{stray, "--gaps", "Close"},
		{readings(t, "192.0.2.2:5683", twoClocks), "--gaps", "keep"},
	} {
		report := replayText(t, c.input, "--budget", "1 GB")
		if !regexp.MustCompile("No verdict: .*"+c.flag).MatchString(report) || strings.Contains(report, "30 days") {
			t.Errorf("without %s %s, want no verdict and no monthly figure, but a hint at that flag in: %s", c.flag, c.value, report)
		}
		if got := sheaf(t, strings.NewReader(c.input), "replay", "--check", "--budget", "1 GB", "-"); got.Code != cli.ExitFailing || !strings.Contains(got.Stdout, c.flag) {
			t.Errorf("without %s %s: %+v", c.flag, c.value, got)
		}
		if got := sheaf(t, strings.NewReader(c.input), "replay", "--check", "--budget", "1 GB", c.flag, c.value, "-"); got.Code != cli.ExitOK {
			t.Errorf("with %s %s: %+v", c.flag, c.value, got)
		}
	}
	clitest.WantWords(t, replayText(t, stray, "--gaps", "keep"), "in 3599.5 s", "The pause of 59 min 40 s")
	clitest.WantWords(t, replayText(t, stray, "--gaps", "close"), "in 20.0 s", "The gap of 59 min 40 s")
}

func TestCheckShowsTheNotes(t *testing.T) {
	log := sensorLog(1, 5, 1) + `{"t":17`
	got := sheaf(t, strings.NewReader(log), "replay", "--check", "-")
	clitest.WantWords(t, got.Stdout, "ok", "see the notes")
	clitest.WantWords(t, got.Stderr, append(resultOf(t, log).LogNotes, "cut off", "5 used")...)
}

func TestSparseLog(t *testing.T) {
	res := resultOf(t, sensorLog(1, 3, 40*86400))
	if res.Packets > 20 || res.BytesKeepalives > 0 {
		t.Errorf("%d packets and %d bytes of keepalives were replayed", res.Packets, res.BytesKeepalives)
	}
	clitest.WantWords(t, fmt.Sprint(res.LogNotes, res.TimeNotes), "pings were not replayed", "Gaps of up to 40 d")
	simulated := verdictOf(t, sensorLog(1, 2, 4*3600), "--check", "--budget", "1 GB")
	wantNear(t, "without sheaf", res.Verdict.Without, 30*24*60*(54+54+52), 0.001)
	wantNear(t, "with sheaf", res.Verdict.With, simulated.With, 0.02)
}

func TestWhichLogsAreSparse(t *testing.T) {
	for _, c := range []struct {
		messages          int
		length, keepalive time.Duration
	}{
		{2, sparseLength, time.Second},
		{2, sparsePings * 2 * time.Second, 2 * time.Second},
		{10_001, 10_001 * sparsePingsPerMessage * 2 * time.Second, 2 * time.Second},
	} {
		log := msglog.NewReader(strings.NewReader(strings.Repeat("a 1\n", c.messages)), 1)
		for range c.messages {
			_, err := log.Next()
			clitest.Must(t, err)
		}
		for _, more := range []time.Duration{0, time.Second} {
			var times gapSurvey
			times.Add(1, time.Unix(0, 0))
			times.Add(2, time.Unix(0, 0).Add(c.length+more))
			for _, split := range []bool{false, true} {
				o := options{clientKeepalive: c.keepalive, split: split}
				if got := o.isSparse(log, &times); got != (more > 0 && !split) {
					t.Errorf("%+v and %v, with --split=%v: got %v", c, more, split, got)
				}
			}
		}
	}
}

func TestOffloadedSegments(t *testing.T) {
	for _, name := range []string{"telemetry-40.pcap.gz", "fanout-10-ipv6.pcap.gz"} {
		var plain, offloaded [][]byte
		for _, p := range pcaptest.Load(t, captured(name)).Packets[:200] {
			plain = append(plain, p.Data)
			packet := bytes.Clone(p.Data)
			if v4 := header.IPv4(packet); header.IPVersion(packet) == header.IPv4Version {
				v4.SetTotalLength(0)
				v4.SetChecksum(0)
				v4.SetChecksum(^v4.CalculateChecksum())
			} else {
				header.IPv6(packet).SetPayloadLength(0)
			}
			offloaded = append(offloaded, packet)
		}
		out, capture := filepath.Join(t.TempDir(), "out.pcap"), string(classic(101, offloaded...))
		got, want := resultOf(t, capture, "--out", out), resultOf(t, string(classic(101, plain...)))
		if got.Counts != want.Counts {
			t.Errorf("%s: got %+v, want %+v", name, got.Counts, want.Counts)
		}
		clitest.WantWords(t, fmt.Sprint(got.notes()), "200 offloaded segments")
		rebuilt := clitest.ReadText(t, out)
		for i, packet := range offloaded {
			if !strings.Contains(rebuilt, string(packet)) {
				t.Fatalf("%s: --out lacks packet %d as it was captured", name, i+1)
			}
		}
	}
}
