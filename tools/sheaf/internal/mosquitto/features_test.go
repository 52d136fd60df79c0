package mosquitto

import (
	"fmt"
	"strings"
	"testing"
)

func TestFeatures(t *testing.T) {
	debian, newer := Release{2, 0, 11}, Release{2, 0, 20}
	const port = 18830
	ownInflight, ownSize := parse("", "max_inflight_messages 7"), parse("", "max_packet_size 5000 # small")
	for name, c := range map[string]struct {
		recipe  Recipe
		setting Setting
		want    string
	}{
		"relayed":           {Recipe{}, Setting{Release: debian, GatewayPort: port}, "MQTT5 state relay{0 2000000}"},
		"own limits":        {Recipe{}, Setting{Release: debian, GatewayPort: port, Own: append(ownSize, ownInflight...)}, "MQTT5 state relay{7 5000}"},
		"guarded":           {Recipe{Retired: []string{"a"}}, Setting{Release: debian, GatewayPort: port, GatewayGuards: true}, "MQTT5 state keeps-names relay{0 2000000}"},
		"guarded, TLS":      {Recipe{TLS: true}, Setting{Release: newer, GatewayPort: port, GatewayGuards: true}, "state"},
		"overlap out":       {Recipe{Out: []string{"a/+/c", "x", "a/b/#"}}, Setting{Release: newer, GatewayPort: port}, "state relay{0 2000000}"},
		"overlap in":        {Recipe{In: []string{"$share/g/+/b", "a/+"}}, Setting{Release: newer, GatewayPort: port}, "state relay{0 2000000}"},
		"no overlap":        {Recipe{Out: []string{"#", "$a/#"}, In: []string{"a/+", "b/+"}}, Setting{Release: newer, GatewayPort: port}, "MQTT5 state relay{0 2000000}"},
		"printed":           {Recipe{}, Setting{Release: newer}, "state"},
		"TLS":               {Recipe{TLS: true}, Setting{Release: newer, GatewayPort: port}, "state"},
		"TLS, own size":     {Recipe{TLS: true}, Setting{Release: newer, Own: ownSize}, "state blocks"},
		"TLS, no commands":  {Recipe{TLS: true, In: []string{}}, Setting{Release: newer}, "MQTT5 state"},
		"the same, Debian":  {Recipe{TLS: true, In: []string{}}, Setting{Release: debian}, "state"},
		"no MQTT 5":         {Recipe{Refused: Refusals{MQTT5: true}}, Setting{Release: debian, GatewayPort: port}, "state relay{0 2000000}"},
		"no state":          {Recipe{Refused: Refusals{State: true}}, Setting{Release: debian, GatewayPort: port}, "MQTT5 relay{0 2000000}"},
		"neither":           {Recipe{Refused: Refusals{true, true}}, Setting{Release: debian, GatewayPort: port}, "inflight=10000 relay{20 2000000}"},
		"neither, own":      {Recipe{Refused: Refusals{true, true}}, Setting{Release: debian, Own: ownInflight}, "stalls"},
		"managed":           {Recipe{Managed: true}, Setting{Release: newer, GatewayPort: port}, "inflight=5 relay{5 131072}"},
		"managed, Debian":   {Recipe{Managed: true}, Setting{Release: debian, GatewayPort: port}, "inflight=10000 relay{5 131072}"},
		"the same with TLS": {Recipe{Managed: true, TLS: true}, Setting{Release: debian, GatewayPort: port}, "state singly inflight=1"},
		"and no state":      {Recipe{Managed: true, TLS: true, Refused: Refusals{State: true}}, Setting{Release: debian}, "outruns inflight=10000"},
	} {
		r, s := c.recipe, c.setting
		r.Site, r.Address = "s", "h:1"
		options := parse("", r.Render(s))
		var got []string
		add := func(word string, has bool) {
			if has {
				got = append(got, word)
			}
		}
		add("MQTT5", options.Get("bridge_protocol_version") == "mqttv50")
		add("state", options.Get("notification_topic") == "sheaf/state/s")
		add("keeps-names", options.Bridges()[0].ReturnsCommands())
		add("singly", r.SendsSingly(s))
		add("stalls", r.CanStall(s))
		add("outruns", r.OutrunsQuota(s))
		add("blocks", r.BlocksOnLargeCommand(s))
		add("inflight="+options.Get("max_inflight_messages"), options.Has("max_inflight_messages"))
		if record := r.Record(s); record != nil && record.Relay != nil {
			add(fmt.Sprint("relay", *record.Relay), options.Bridges()[0].Addresses()[0] == "127.0.0.1:18830")
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOverlappingFiltersMakeNoDuplicates(t *testing.T) {
	overlapping := []string{"a/#", "+/b"}
	for name, c := range map[string]struct {
		recipe                             Recipe
		usesMQTT5, hasOption, countsCopies bool
	}{
		"none":             {Recipe{}, true, false, false},
		"out":              {Recipe{Out: overlapping}, false, true, false},
		"in":               {Recipe{In: overlapping}, false, false, false},
		"both":             {Recipe{Out: overlapping, In: overlapping}, false, true, false},
		"out, duplicates":  {Recipe{Out: overlapping, GetsDuplicates: true}, false, true, false},
		"in, duplicates":   {Recipe{In: overlapping, GetsDuplicates: true}, true, false, false},
		"both, duplicates": {Recipe{Out: overlapping, In: overlapping, GetsDuplicates: true}, true, true, true},
		"both, managed":    {Recipe{Out: overlapping, In: overlapping, GetsDuplicates: true, Managed: true}, false, true, false},
		"both, TLS":        {Recipe{Out: overlapping, In: overlapping, GetsDuplicates: true, TLS: true}, false, true, false},
		"renamed":          {Recipe{TLS: true}, false, true, false},
	} {
		r, s := c.recipe, Setting{Release: Release{2, 1, 4}, GatewayPort: 18830, GatewayGuards: true}
		r.Site, r.Address = "s", "h:1"
		hasOption := parse("", r.Render(s)).Get("allow_duplicate_messages") == "false"
		got := [...]bool{r.UsesMQTT5(s), hasOption, r.Record(s).Out != nil}
		if want := [...]bool{c.usesMQTT5, c.hasOption, c.countsCopies}; got != want {
			t.Errorf("%s: MQTT 5, the option and the relay's filters are %v, want %v", name, got, want)
		}
	}
}

func TestExpectedInflight(t *testing.T) {
	debian, newer := Release{2, 0, 11}, Release{2, 0, 20}
	const port = 18830
	for name, c := range map[string]struct {
		recipe  Recipe
		setting Setting
		want    Inflight
	}{
		"relayed":     {Recipe{}, Setting{Release: debian, GatewayPort: port}, Inflight{20, true}},
		"lower own":   {Recipe{}, Setting{Release: debian, GatewayPort: port, Own: parse("", "max_inflight_messages 7")}, Inflight{7, false}},
		"TLS":         {Recipe{TLS: true}, Setting{Release: newer, GatewayPort: port}, Inflight{20, false}},
		"TLS, Debian": {Recipe{TLS: true}, Setting{Release: debian, GatewayPort: port}, Inflight{}},
		"managed":     {Recipe{Managed: true}, Setting{Release: newer, GatewayPort: port}, Inflight{}},
	} {
		if got := c.recipe.ExpectedInflight(c.setting); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
