package bridge

import (
	"strings"
	"testing"
	"time"

	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/mosquitto"
)

func TestRateAdvice(t *testing.T) {
	const satellite = 600 * time.Millisecond
	central := mosquitto.Inflight{Limit: 20, IsCentral: true}
	for _, c := range []struct {
		roundTrip   time.Duration
		limit       mosquitto.Inflight
		isConfirmed bool
		want        string
	}{
		{satellite, central, true, `at most 34 messages a second. For 200 a second, set "max_inflight_messages 150" in the central mosquitto`},
		{satellite, central, false, "by default permits 20 messages"},
		{satellite, mosquitto.Inflight{Limit: 59}, true, "in the site's mosquitto.conf"},
		{satellite, mosquitto.Inflight{Limit: 60}, true, ""},
		{satellite, mosquitto.Inflight{}, false, ""},
		{longRoundTrip, mosquitto.Inflight{Limit: 1}, true, "at most 5 messages"},
		{longRoundTrip - 1, mosquitto.Inflight{Limit: 1}, true, ""},
		{0, central, false, ""},
	} {
		got := strings.ReplaceAll(rateAdvice(c.roundTrip, c.limit, c.isConfirmed), "\n", " ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
