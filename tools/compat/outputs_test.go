package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// checkOutputs compares what the builds report about the same traffic. It also runs each build's
// commands against the other's gateway, as happens between installing and restarting.
func checkOutputs(t *testing.T, old, next *build) []string {
	before, after := set{}, set{}
	observe := func(b *build, facts set) {
		capture := filepath.Join(old.source, "testdata", "fanout-10-ipv6.pcap.gz")
		out, err := b.sheaf("replay", "--json", "--compare", capture)
		must(t, err)
		addJSON(facts, "replay", []byte(out), math.MaxInt)
		out, _ = b.sheaf("version", "--json")
		addJSON(facts, "version", []byte(out), math.MaxInt)

		p := newPair(t, old, next, "quic")
		hub := p.start(t, b, "hub")
		defer hub.stop()
		site, err := p.connect(t, b)
		defer site.stop()
		must(t, err)
		hub.await(t, func(s status) bool { return s.Peers[0].Up })
		addHTTP(t, facts, p)
		addControl(facts, "", b, hub)
		addControl(facts, "old command: ", old, hub)
		if b == old {
			addControl(before, "old gateway: ", old, hub)
			addControl(after, "old gateway: ", next, hub)
		}
	}
	observe(old, before)
	observe(next, after)
	// This series appears only if a segment could not be parsed, which depends on timing.
	delete(before, `sheaf_messages_total{protocol="opaque"}`)
	delete(before, `sheaf_messages_total{message=""}`)
	return before.missingFrom(after)
}

// liveDepth limits how deeply the JSON of a running gateway is compared. What lies deeper depends
// on timing, and checkFields covers it.
const liveDepth = 2

// addControl adds the commands of a build that succeed against a gateway, and their JSON fields.
func addControl(facts set, prefix string, client *build, g *gateway) {
	for _, command := range []string{
		"status --json", "ping site --count 1 --json", "peer list --json",
		"route add 10.3.0.0/24 site", "route list", "route list --json", "route del 10.3.0.0/24",
		"port add extra stream:SOCKET", "port list --json", "port del extra",
	} {
		args := strings.Fields(command)
		last := &args[len(args)-1]
		*last = strings.Replace(*last, "SOCKET", g.control+"2", 1)
		if out, err := client.sheaf(append(args, "--control", g.control)...); err == nil {
			facts[prefix+command] = true
			addJSON(facts, prefix+args[0], []byte(out), liveDepth)
		}
	}
}

// addJSON adds the path and type of each value, down to depth levels of objects.
func addJSON(facts set, path string, text json.RawMessage, depth int) {
	var (
		object map[string]json.RawMessage
		array  []json.RawMessage
		scalar any
	)
	switch {
	case json.Unmarshal(text, &object) == nil:
		for key, value := range object {
			if depth > 0 {
				addJSON(facts, path+"."+key, value, depth-1)
			}
		}
	case json.Unmarshal(text, &array) == nil:
		for _, value := range array {
			addJSON(facts, path+"[]", value, depth)
		}
	case json.Unmarshal(text, &scalar) == nil:
		facts[fmt.Sprintf("%s %T", path, scalar)] = true
	}
}

// addHTTP adds the hub's HTTP routes and metrics.
func addHTTP(t *testing.T, facts set, p *pair) {
	client := http.Client{Timeout: hangGuard, Transport: &http.Transport{DisableKeepAlives: true}}
	get := func(address, route string) []byte {
		request, err := http.NewRequest(http.MethodGet, "http://"+address+route, nil)
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+readFile(t, p.path("http_token_file")))
		resp, err := client.Do(request)
		must(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		facts["GET "+route+" "+resp.Status] = true
		return body
	}
	addMetrics(t, facts, bytes.ReplaceAll(get(p.metrics, "/metrics"), []byte(p.dir), nil))
	for _, route := range []string{"/", "/healthz", "/readyz", "/status", "/status?peer=site"} {
		addJSON(facts, "GET "+route, get(p.page, route), liveDepth)
	}
}

var digit = regexp.MustCompile(`\d`)

// addMetrics adds the type, label names and label values of sheaf's own metrics.
func addMetrics(t *testing.T, facts set, text []byte) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	must(t, err)
	for name, family := range families {
		if !strings.HasPrefix(name, "sheaf_") {
			continue
		}
		for _, series := range family.Metric {
			var labels []string
			for _, l := range series.Label {
				labels = append(labels, l.GetName())
				value := l.GetValue()
				if name == "sheaf_bill_end_timestamp_seconds" { // Its labels are times, so only their form can be compared.
					value = digit.ReplaceAllString(value, "0")
				}
				facts[fmt.Sprintf("%s{%s=%q}", name, l.GetName(), value)] = true
			}
			facts[fmt.Sprint(name, " ", family.GetType(), " ", labels)] = true
		}
	}
}
