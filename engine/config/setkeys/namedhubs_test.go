package setkeys

import (
	"fmt"
	"testing"

	"sheaf/tunnel"
)

// addingHub returns the words that add the hub hN.
func addingHub(n byte) []string {
	return []string{fmt.Sprintf("hub.h%d.endpoint=h%[1]d.test:1", n), fmt.Sprintf("hub.h%d.fingerprint=%v", n, tunnel.Fingerprint{9, n})}
}

// enrolHub returns the [[enrol.hub]] table of the same hub.
func enrolHub(n byte) string {
	return fmt.Sprintf("[[enrol.hub]]\nname = 'h%d'\nendpoint = 'h%[1]d.test:1'\nfingerprint = %q\n", n, tunnel.Fingerprint{9, n})
}

func TestSerialRisesAfterAHubIsRetired(t *testing.T) {
	for scope, source := range map[Scope]string{fleet: SourceFleet, inFile: SourceSite, inTable: SourceSite} {
		for _, removal := range []string{"hub.h2", "hub"} {
			h := newTestHub(t, "")
			h.must(h.change(scope, append(addingHub(2), "serial=0")...))
			h.must(h.change(scope, removal))
			h.want(scope, "serial=1/"+source)
			h.must(h.change(scope, "window=3ms"))
			h.want(scope, "serial=2/"+source)
		}
	}
}

func TestSingleHubWorksWithTheHighestSerial(t *testing.T) {
	h := newTestHub(t, "[sites]\nserial = 4294967294\n")
	for _, word := range []string{"window=3ms", "window=4ms"} {
		h.must(h.change(fleet, word))
		h.want(fleet, "serial=4294967295/fleet")
	}
}

func TestEnrolmentFollowsTheListOfHubs(t *testing.T) {
	for _, test := range []struct {
		words      []string
		want       string
		hasSeveral bool
	}{
		{nil, "hub@old.test:443 h2@h2.test:1 h3@h3.test:1", true},
		{[]string{"hub.h2"}, "hub@old.test:443 h3@h3.test:1", true},
		{[]string{"hub.h2", "hub.h3"}, "hub@old.test:443", false},
		{[]string{"hub.h2.endpoint=new.test"}, "hub@old.test:443 h2@new.test:1 h3@h3.test:1", true},
		{[]string{"hub.hub"}, "h2@h2.test:1 h3@h3.test:1", true},
		{[]string{"hub.hub", "hub.h2"}, "h3@h3.test:1", false},
		{[]string{"hub.hub", "hub.h2.endpoint=new.test"}, "h2@new.test:1 h3@h3.test:1", true},
	} {
		h := newTestHub(t, enrolHub(2)+enrolHub(3))
		h.must(h.change(fleet, test.words...))
		f := h.open(fleet)
		name, others := HubsOfNewSite(f.cfg)
		got := name + "@" + f.cfg.Enrol.Endpoint
		for _, hub := range others {
			got += " " + hub.Name + "@" + hub.Endpoint
		}
		if got != test.want || f.HasSeveralHubs() != test.hasSeveral {
			t.Errorf("after %q, a new site gets %s, want %s; several hubs: %v", test.words, got, test.want, f.HasSeveralHubs())
		}
	}
}

// A hub whose [enrol] table is a copy must keep recognising that after the original hub has moved.
func TestCopiedEnrolmentFollowsItsHub(t *testing.T) {
	h := newTestHub(t, fmt.Sprintf("[[sites.hub]]\nname = 'hub'\nendpoint = 'old.test:443'\nfingerprint = %q\n", tunnel.Fingerprint{9}))
	h.must(h.change(fleet, "hub.hub.endpoint=new.test"))
	if got := h.open(fleet).cfg.Enrol.Endpoint; got != "new.test:443" {
		t.Errorf("new tokens lead to %s", got)
	}
}
