package replay

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

const (
	day     = 24 * time.Hour
	tooLong = "lasts more than 366 days"
)

// dailyTimes returns the times of a recording that lasts the given number of days.
func dailyTimes(days int) (times []time.Time) {
	for i := range days + 1 {
		times = append(times, time.Unix(1_700_000_000, 0).Add(time.Duration(i)*day))
	}
	return times
}

// crowdLog returns a log with one message from each client. The second level of a topic names one of two sites, and the
// third level names the client.
func crowdLog(clients int) string {
	var log strings.Builder
	log.WriteString("time_ms,client,topic,payload\n")
	for i := range clients {
		fmt.Fprintf(&log, "%d,c%[1]d,a/%d/%[1]d,1\n", i, i%2)
	}
	return log.String()
}

func TestInputPastALimitIsNotReplayed(t *testing.T) {
	crowd := crowdLog(100_001)
	for _, c := range []struct{ input, flags, want string }{
		{crowd, "", "more than 65536 clients on one link"},
		{crowd, "--rate 10", "more than 65536 clients on one link"},
		{crowd, "--sites topic:3", "more than 100000 sites"},
		{readings(t, "192.0.2.2:5683", dailyTimes(367)), "", tooLong},
		{sensorLog(1, 368, 86400), "", tooLong},
	} {
		file := clitest.TempFile(t, "input", []byte(c.input))
		got := sheaf(t, nil, append([]string{"replay", file}, strings.Fields(c.flags)...)...)
		if got.Code != cli.ExitUnusable || got.Stdout != "" || !strings.Contains(got.Stderr, c.want) {
			t.Errorf("%q: got %+v, want no report, and the error %q", c.flags, got, c.want)
		}
	}
}

func TestLongRecordingNeedsNoForecastToBeChecked(t *testing.T) {
	capture := readings(t, "192.0.2.2:5683", dailyTimes(367))
	if got := sheaf(t, strings.NewReader(capture), "replay", "--check", "-"); got.Code != cli.ExitOK {
		t.Errorf("got %+v, want success", got)
	}
}

// These inputs have no survey, like the later part of a pipe.
func TestLimitsApplyDuringTheReplay(t *testing.T) {
	crowd := crowdLog(1<<16 + 1)
	for _, c := range []struct{ input, sites, want string }{
		{readings(t, "192.0.2.2:5683", dailyTimes(366)), "", "EOF"},
		{readings(t, "192.0.2.2:5683", dailyTimes(367)), "", tooLong},
		{sensorLog(1, 367, 86400), "", "EOF"},
		{sensorLog(1, 368, 86400), "", tooLong},
		{crowd, "", "more than 65536 clients on one link"},
		{crowd, "topic:2", "EOF"},
	} {
		r := &runner{opts: new(options)}
		r.forecast.Rule, _ = forecast.ParseRule(c.sites) // An empty rule stands for one link.
		in, err := r.newInput(strings.NewReader(c.input))
		clitest.Must(t, err)
		in.times = new(gapSurvey).Timeline(undecidedGaps)
		for err == nil {
			if in.log != nil {
				_, err = in.nextMessage()
			} else {
				_, err = in.Next()
			}
		}
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.60q with the sites %q: got %v, want %s", c.input, c.sites, err, c.want)
		}
	}
}
