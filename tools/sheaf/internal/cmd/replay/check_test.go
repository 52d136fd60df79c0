package replay

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestCheck(t *testing.T) {
	file := func(name, content string) string { return clitest.TempFile(t, name, []byte(content)) }
	log, fleet := file("site.log", sensorLog(1, 5, 30)), file("fleet.log", sensorLog(1, 5, 30)+sensorLog(2, 30, 5))
	short, notIP := file("short.pcap", string(classic(101, datagram("one")))), file("other.pcap", string(classic(1, make([]byte, 60))))
	for _, c := range []struct {
		args  []string
		code  int
		lines []string // lines has the start and the end of each line, around "...".
	}{
		{[]string{log, short}, cli.ExitOK, []string{"ok ...20 packets came out identical", "ok ...1 packet came out identical"}},
		{[]string{notIP, log}, cli.ExitFailing, []string{"FAIL ...nothing could be replayed; skipped: 1 not IP", "ok ...identical"}},
		{[]string{file("header.csv", "time,topic,payload\n")}, cli.ExitFailing, []string{"FAIL ...nothing could be replayed"}},
		{[]string{log + ".missing", notIP}, cli.ExitUnusable, []string{"FAIL ...no such file or directory", "FAIL ...not IP"}},
		{[]string{"--budget", "1 GB", log}, cli.ExitOK, []string{"ok ...within the budget of 1.0 GB"}},
		{[]string{"--budget", "1 MB", log}, cli.ExitFailing, []string{"FAIL ...over the budget of 1.0 MB"}},
		{[]string{"--budget", "1 GB", short}, cli.ExitFailing, []string{"FAIL ...less than a second; record several minutes"}},
		{[]string{"--sites", "topic:2", fleet}, cli.ExitOK, []string{"ok ...identical; see the notes"}},
		{[]string{"--sites", "topic:2", "--budget", "20 MB", fleet}, cli.ExitFailing, []string{"FAIL ...over the budget of 20.0 MB"}},
		{[]string{"--sites", "topic:2", "--budget", "1 MB", fleet}, cli.ExitFailing, []string{"FAIL ...as for 2 sites in all"}},
	} {
		got := sheaf(t, nil, append([]string{"replay", "--check"}, c.args...)...)
		lines := strings.Split(strings.TrimSuffix(got.Stdout, "\n"), "\n")
		if got.Code != c.code || withoutNotes(got.Stderr) != "" || len(lines) != len(c.lines) {
			t.Fatalf("replay --check %q gives %+v, want the exit code %v, no error and %v lines", c.args, got, c.code, len(c.lines))
		}
		for i, want := range c.lines {
			if start, end, _ := strings.Cut(want, "..."); !strings.HasPrefix(lines[i], start) || !strings.HasSuffix(lines[i], end) {
				t.Errorf("%q: got %q, want %q", c.args, lines[i], want)
			}
		}
	}
	if got := sheaf(t, nil, "replay", "--budget", "1 MB", notIP, log); got.Code != cli.ExitOK {
		t.Errorf("without --check: %+v", got)
	}
	if got := sheaf(t, nil, "replay", "--check", "--compare", log); got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, "one line") {
		t.Errorf("with --compare: %+v", got)
	}
}

func TestCheckMakesNoForecast(t *testing.T) {
	var res result
	clitest.Must(t, json.Unmarshal([]byte(replayText(t, sensorLog(1, 5, 30), "--check", "--json")), &res))
	if res.Verdict != nil || len(res.Split) > 0 || !res.Check.Passed {
		t.Errorf("got %+v, %+v and %+v", res.Verdict, res.Split, res.Check)
	}
}

// Without a budget there is no forecast, so the times decide nothing. Records that were misread were not tested.
func TestCheckWithoutABudgetIgnoresDoubtsAboutTime(t *testing.T) {
	twoSessions := steadyTimes(120)
	twoClocks := steadyTimes(20)
	for i := range twoSessions {
		twoSessions[i] = twoSessions[i].Add(time.Duration(i/60) * 4 * time.Hour)
	}
	for i := range twoClocks {
		twoClocks[i] = twoClocks[i].Add(time.Duration(i%2) * time.Hour)
	}
	stray := sensorLog(1, 20, 1) + `{"t":1790003600,"topic":"a","payload":""}`
	for _, c := range []struct {
		name, input string
		code        int
		want        string
	}{
		{"two sessions", readings(t, "192.0.2.2:5683", twoSessions), cli.ExitOK, "assumed: The gap of 4 h"},
		{"two clocks", readings(t, "192.0.2.2:5683", twoClocks), cli.ExitOK, "assumed: The clock goes back many times"},
		{"stray message", stray, cli.ExitOK, "assumed: The gap of 59 min"},
		{"unknown field", strings.ReplaceAll(sensorLog(1, 5, 1), "topic", "destination"), cli.ExitFailing, "--fields topic="},
		{"unknown field and stray message", strings.ReplaceAll(stray, "topic", "destination"), cli.ExitFailing, "--fields topic="},
	} {
		got := sheaf(t, strings.NewReader(c.input), "replay", "--check", "-")
		if got.Code != c.code || !strings.Contains(got.Stdout+got.Stderr, c.want) {
			t.Errorf("%s: replay --check gives %+v, want the exit code %v and %q", c.name, got, c.code, c.want)
		}
		if got := sheaf(t, strings.NewReader(c.input), "replay", "--check", "--budget", "1000 GB", "-"); got.Code != cli.ExitFailing {
			t.Errorf("%s, with a budget: %+v", c.name, got)
		}
	}
}

func TestCheckFailsIfAPacketDiffers(t *testing.T) {
	res := result{Report: replay.NewReport("x")}
	res.Packets, res.Mismatched, res.Difference = 5, 1, "packet 3 up was lost"
	if got, want := newCheck(res, new(options)).line("x"), "FAIL  x: 1 of 5 packets came out DIFFERENT: packet 3 up was lost\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
