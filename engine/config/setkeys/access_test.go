package setkeys

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/base/cidr"
)

func TestReachIsAddedAndTakenBack(t *testing.T) {
	for scope, source := range map[Scope]string{fleet: SourceFleet, inFile: SourceSite, inTable: SourceSite} {
		h := newTestHub(t, "\n[sites]\n")
		before := h.open(scope).text
		h.want(scope, "reach=local/default", "routes=10.99.0.1/32/default")
		h.must(h.change(scope, "reach+=10.4.0.0/24,10.4.0.7:80", "reach+=[fd00::7]:80"), h.change(scope, "reach+=10.4.0.0/24"))
		h.want(scope, "reach=local,10.4.0.0/24,10.4.0.7:80,[fd00::7]:80/"+source, "routes=10.99.0.1/32,10.4.0.0/24,fd00::7/128/"+source)
		h.must(h.change(scope, "reach-=10.4.0.0/24,[FD00:0::7]:80"))
		h.want(scope, "routes=10.99.0.1/32,10.4.0.7/32/"+source)
		h.must(h.change(scope, "reach-=10.4.0.7:80"))
		if after := h.open(scope).text; after != before {
			t.Errorf("%+v leaves\n%s", scope, after)
		}
	}
}

func TestFleetReachCoversASiteWithItsOwnLists(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(inFile, "routes=10.6.0.0/24", "reach+=10.5.0.0/24"), h.change(fleet, "reach+=10.4.0.0/24"))
	h.want(inFile, "reach=local,10.4.0.0/24,10.5.0.0/24/site", "routes=10.6.0.0/24,10.4.0.0/24,10.5.0.0/24/site")
	h.want(inTable, "reach=local,10.4.0.0/24/fleet")
}

func TestEmptyReachStaysEmpty(t *testing.T) {
	if reach, _ := config.ParseReach(AccessOf(new(config.Config), nil).Reach([]string{})); reach.Local {
		t.Error("reach = [] has become the default")
	}
}

func TestListOperators(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(fleet, "routes+=10.4.0.1,10.5.0.1", "routes-=10.4.0.1/32", "protocols+=mqtt@1,mqtt@2", "protocols-=MQTT@1", "hub.endpoint=192.0.2.1"))
	h.want(fleet, "routes=10.99.0.1/32,10.5.0.1/32/fleet", "protocols=mqtt@2/fleet")
	for word, want := range map[string]string{
		"reach=10.4.0.0/24": "write reach+=", "reach+=": "expected a value", "reach+=peers": "expected a prefix",
		"reach+=10.4.0.1/24": "did you mean", "reach+=0.0.0.0/0": "unicast", "reach+=192.0.2.1:1883": "sites dial",
		"reach-=10.4.0.0/24": "was not added", "routes-=10.4.0.1": "not in the list", "window+=1s": "apply only to",
	} {
		if err := h.change(fleet, word); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", word, err, want)
		}
	}
}

func TestReachIsLimited(t *testing.T) {
	// The hub's tunnel address takes one of the routes.
	for format, limit := range map[string]int{"reach+=10.4.0.%d": config.MaxEnrolPrefixes - 1, "reach+=10.4.0.1:%d": config.MaxEnrolPrefixes} {
		h := newTestHub(t, "")
		for n := 1; n <= limit+1; n++ {
			if err := h.change(fleet, fmt.Sprintf(format, n)); (err == nil) != (n <= limit) {
				t.Errorf("%s, entry %d: %v", format, n, err)
			}
		}
	}
}

func TestDestinationInsideAWideRouteGetsItsOwn(t *testing.T) {
	for changes, routes := range map[string]string{
		"reach+=192.168.0.0/16 reach+=192.168.2.0/24":  ",192.168.0.0/16,192.168.2.0/24",
		"reach+=192.168.2.0/24 reach+=192.168.0.0/16":  ",192.168.2.0/24,192.168.0.0/16",
		"routes+=192.168.0.0/16 reach+=192.168.2.0/24": ",192.168.0.0/16,192.168.2.0/24",
		"reach+=10.4.0.0/24,10.4.0.64/26":              ",10.4.0.0/24,10.4.0.64/26",
		"reach+=10.4.0.0/23,10.4.0.7:80,10.4.0.7:81":   ",10.4.0.0/23,10.4.0.7/32",
		"reach+=fd00::/63,[fd00::7]:80":                ",fd00::/63,fd00::7/128",
		"reach+=fd00::/64,[fd00::7]:80":                ",fd00::/64",
		"reach+=10.0.0.0/12,10.1.0.0/24,10.3.0.0/24":   ",10.0.0.0/12,10.3.0.0/24", // The site has 10.1.0.0/24.
		"reach+=10.1.0.0/24,10.3.0.0/24":               ",10.3.0.0/24",
	} {
		h := newTestHub(t, "")
		h.must(h.change(fleet, strings.Fields(changes)...))
		want := "10.99.0.1/32" + routes
		h.want(inFile, "routes="+want+"/fleet")
		f := h.open(inFile)
		if sent := texts(config.List(WithRoutes(f.cfg, nil, f.peer).Routes)); strings.Join(sent, ",") != want {
			t.Errorf("%s sends %v", changes, sent)
		}
	}
}

// Routes in the settings would replace those in the site's own file.
func TestDestinationInsideAGrantedRouteSendsNone(t *testing.T) {
	hub := &config.Config{
		Enrol: &config.Enrol{Routes: config.Prefixes{{Prefix: parsePrefix("10.4.0.0/16")}}},
		Sites: &config.Sites{Reach: []string{"10.4.1.0/24"}},
	}
	if AccessOf(hub, nil).SendsRoutes() {
		t.Error("the hub sends routes")
	}
}

func TestRoutesInsideAWideOneTakeOnlySpareRoom(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(fleet, "routes+=10.4.0.0/16"))
	for n := 3; n <= config.MaxEnrolPrefixes+1; n++ {
		h.must(h.change(fleet, fmt.Sprintf("reach+=10.4.%d.0/24", n)))
		if got := len(h.open(fleet).Access().sentRoutes()); got != min(n, config.MaxEnrolPrefixes) {
			t.Errorf("%d of %d routes", got, n)
		}
	}
	h.must(h.change(fleet, "reach+=10.5.0.0/24"))
	if routes := h.open(fleet).Access().sentRoutes(); len(routes) != config.MaxEnrolPrefixes || !cidr.AnyCovers(routes, parsePrefix("10.5.0.0/24")) {
		t.Errorf("routes %v", routes)
	}
}
