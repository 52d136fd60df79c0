package enrol

import (
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

func TestCopyOfAnotherHubIssuesNoToken(t *testing.T) {
	h := newHub(t)
	own, err := tunnel.LoadKey(h.cfg.Key)
	must(t, err)
	other, err := tunnel.GenerateKey()
	must(t, err)
	first := func(key tunnel.Key) config.EnrolHub {
		return config.EnrolHub{Name: "hub", Endpoint: h.cfg.Enrol.Endpoint, Fingerprint: config.Fingerprints{key.Fingerprint().String()}}
	}
	second := func(key tunnel.Key) config.EnrolHub {
		return config.EnrolHub{Name: "second", Endpoint: "203.0.113.2:4747", Fingerprint: first(key).Fingerprint}
	}
	type hubs = []config.EnrolHub
	for name, test := range map[string]struct {
		sites, enrol hubs
		refused      bool
	}{
		"first-in-sites":  {sites: hubs{first(own), second(other)}},
		"first-in-enrol":  {enrol: hubs{second(other)}},
		"second-in-sites": {sites: hubs{first(other), second(own)}, refused: true},
		"second-in-enrol": {enrol: hubs{second(own)}, refused: true},
		"second-address":  {sites: hubs{second(own)}},
		"replaced-key":    {sites: hubs{first(other)}},
	} {
		h.cfg.Sites, h.cfg.Enrol.Hubs = &config.Sites{Hubs: test.sites}, test.enrol
		_, err := Invite(h.cfg, nil, nil, terms(name, 1, "", ""))
		if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), `this is the hub "second"`) {
			t.Errorf("%s: Invite gives %v, want a refusal that names the hub second: %v", name, err, test.refused)
		}
	}
}
