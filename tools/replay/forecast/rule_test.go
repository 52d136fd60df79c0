package forecast

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/tools/replay/msglog"
)

var ruleCases = []struct{ rule, input, site string }{
	{"topic:2", "site/plant-7/temp", "plant-7"},
	{" Topic=2 ", "/site/plant-7", "plant-7"},
	{"topic:2", "site.plant-7.temp", "plant-7"},
	{"topic:1-2", "north/7/temp", "north/7"},
	{"topic:3", "site/plant-7", ""},
	{"client", "plant-7-pump", "plant-7-pump"},
	{"client", "", ""},
	{"client:2", "köln_17-pump", "köln_17"},
	{"client:2", "office", "office"},
	{"client-chars:4", "köln17", "köln"},
	{"address", "10.1.2.3", "10.1.2.3"},
	{"address", "0.0.0.0", ""},
	{"address/24", "10.1.2.3", "10.1.2.0/24"},
	{"address/24", "2001:db8:0:1::5", "2001:db8:0:1::/64"},
	{"address/48", "2001:db8:0:1::5", "2001:db8::/48"},
	{"address/128", "10.1.2.3", "10.1.2.3"},
}

func TestRules(t *testing.T) {
	for _, c := range ruleCases {
		rule, err := ParseRule(c.rule)
		site, ok := rule.siteOfMessage(msglog.Message{Client: c.input, Topic: c.input})
		if rule.kind == byAddress {
			site, ok = rule.siteOfAddress(netip.MustParseAddr(c.input))
		}
		if err != nil || site != c.site || ok != (c.site != "") {
			t.Errorf("%q of %q: got %q, %v, %v; want %q", c.rule, c.input, site, ok, err, c.site)
		}
	}
	for _, text := range []string{"", "2", "topic", "topic:0", "topic:3-2", "client:1-2", "client-chars", "address/129"} {
		if _, err := ParseRule(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzRule(f *testing.F) {
	for _, c := range ruleCases {
		f.Add(c.rule, c.input)
	}
	f.Fuzz(func(t *testing.T, text, input string) {
		rule, _ := ParseRule(text)
		if site, _ := rule.siteOfMessage(msglog.Message{Client: input, Topic: input}); !strings.Contains(input, site) {
			t.Errorf("%q is not part of the input", site)
		}
	})
}
