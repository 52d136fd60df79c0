package forecast

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sheaf/tools/replay/msglog"
)

func TestCensusLimits(t *testing.T) {
	bySite := Rule{kind: byTopic, n: 1, lastLevel: 1}
	for _, c := range []struct {
		rule         Rule
		sites, limit int
		want         string
	}{
		{Rule{}, 2, maxSiteClients, "more than 65536 clients on one link"},
		{bySite, 1, maxSiteClients, `the site "0" has more than 65536 clients`},
		{bySite, maxSites + 1, maxSites, "more than 100000 sites"},
		{bySite, 20, maxFleetClients, "more than 1000000 clients in all"},
	} {
		census := NewCensus(c.rule)
		add := func(i int) error {
			return census.Add(msglog.Message{Topic: strconv.Itoa(i % c.sites), Client: strconv.Itoa(i)})
		}
		for i := range c.limit + 1 { // The last message repeats the first.
			if err := add(i % c.limit); err != nil {
				t.Fatalf("message %d of %d: got %v, want no error", i+1, c.limit, err)
			}
		}
		if err := add(c.limit); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("past the limit: got %v, want %s", err, c.want)
		}
	}
}
