package enrol

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// addPassthrough gives a hub a table for each port, which its sites may reach.
func (h *testHub) addPassthrough(name string, ports ...int) {
	if h.cfg.Sites == nil {
		h.cfg.Sites = new(config.Sites)
	}
	for _, port := range ports {
		server := fmt.Sprint("10.99.0.1:", port)
		h.cfg.Upstreams = append(h.cfg.Upstreams, config.Upstream{Servers: []string{server}, To: fmt.Sprint(name, ":", port), Passthrough: true})
		h.cfg.Sites.Reach = append(h.cfg.Sites.Reach, server)
	}
}

func TestSiteFollowsAHubThatGainsPassthrough(t *testing.T) {
	h := newTLSHub(t)
	h.cfg.Upstreams[0].To = "broker.test:8883"
	o := h.listen(h.server.Handle)
	joinWithTLS(t, o, "[8883]>1883 [] false; [443]>1883 [x-amzn-mqtt-ca mqtt] true")
	h.addPassthrough("Broker.test.", 443, 8443)
	h.addPassthrough("other.test", 9443)
	for range 2 {
		g, _ := joinWithTLS(t, JoinOptions{Config: o.Config}, "[8883]>1883 [] false; [443]>443 [x-amzn-mqtt-ca mqtt] true")
		if got := fmt.Sprint(g.NamedBroker.Passthrough, g.Managed); got != "[10.99.0.1:443 10.99.0.1:8443] [10.99.0.1:1883]" || strings.Contains(fmt.Sprint(g.Brokers), "443") {
			t.Errorf("passthrough and managed brokers: %s; brokers: %v", got, g.Brokers)
		}
	}
}

func TestBrokersOwnPortBecomesShared(t *testing.T) {
	h := newTLSHub(t)
	h.cfg.Upstreams[0].ALPN = []string{"mqtt", "own", "\x00"}
	o := h.listen(h.server.Handle)
	joinWithTLS(t, o, ownPortTables)
	h.addPassthrough("broker.test", 443)
	joinWithTLS(t, JoinOptions{Config: o.Config}, "[8883]>1883 [] false; [443]>443 [x-amzn-mqtt-ca mqtt own] true")
}

func TestSiteLeavesPort443ToTheHubsOwnService(t *testing.T) {
	h := newTLSHub(t)
	h.cfg.Upstreams[0].To = "broker.test:8883"
	h.cfg.Sites = &config.Sites{Reach: []string{"10.99.0.1:443"}}
	joinWithTLS(t, h.listen(h.server.Handle), "[8883]>1883 [] false")
}

func TestForwardsFindThePortsWithPassthrough(t *testing.T) {
	h := newTLSHub(t)
	h.cfg.Upstreams[0].To = "broker.test:8883"
	h.addPassthrough("broker.test", 443, 8443)
	o := h.listen(h.server.Handle)
	o.Forward = []config.Forward{{From: "tcp::18883"}, {From: "tcp::443"}, {From: "tcp::8443"}}
	_, cfg := joinWithTLS(t, o, "[8883]>1883 [] false; [443]>443 [x-amzn-mqtt-ca mqtt] true")
	if f := cfg.Forward; f[0].To+" "+f[1].To+" "+f[2].To != "10.99.0.1:8883 10.99.0.1:443 10.99.0.1:8443" {
		t.Errorf("the forwards are %+v, want them to lead to the ports 8883, 443 and 8443 of 10.99.0.1", f)
	}
}
