//go:build !slim

package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/engine/internal/status"
)

func get(h http.Handler) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestLinkMetrics(t *testing.T) {
	text := get(metricsHandler(&fixedReporter{status: status.Gateway{Peers: []status.Peer{
		{Name: "a", State: "up", Connected: true, Up: true, Loss: 0.25, Rate: 9600},
		{Name: "b", State: "down", Cause: status.CauseName, NextAttempt: time.Unix(500, 0)},
	}}}, false))
	got := regexp.MustCompile(`(?m)^sheaf_(link_(state|loss|rate|next)|peer_down).*`).FindAllString(text, -1)
	want := []string{
		`sheaf_link_loss_ratio{peer="a"} 0.25`,
		`sheaf_link_next_attempt_timestamp_seconds{peer="b"} 500`,
		`sheaf_link_rate_bytes_per_second{peer="a"} 1200`,
		`sheaf_link_state{peer="a",state="up"} 1`,
		`sheaf_link_state{peer="b",state="down"} 1`,
		`sheaf_peer_down{cause="name",peer="b"} 1`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestHeaderBytesFallOnlyWhenThePeerIsReplaced(t *testing.T) {
	source := &fixedReporter{status: status.Gateway{Peers: []status.Peer{{Name: "a"}}}}
	h := metricsHandler(source, false)
	for _, c := range []struct{ total, headers, want uint64 }{{100, 90, 90}, {100, 40, 90}, {200, 95, 95}, {10, 5, 5}} {
		source.status.Peers[0].Received = status.Traffic{BytesWire: c.total, Link: status.LinkBytes{Headers: c.headers}}
		if want := fmt.Sprintln(`{direction="received",kind="headers",peer="a"}`, c.want); !strings.Contains(get(h), want) {
			t.Errorf("%+v: missing %s", c, want)
		}
	}
}

// fill gives every number in v a different value, so that a sum which misses a field is noticed.
func fill(v reflect.Value, next *uint64) {
	*next++
	switch {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt(int64(*next) * 1e9)
	case v.CanUint():
		v.SetUint(*next)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, next)
		}
	case v.Kind() == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value, next)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), value)
	}
}

// sumOverPeers parses sheaf's series, and adds those that differ only in the peer.
func sumOverPeers(text string) map[string]float64 {
	sums := map[string]float64{}
	peerLabel := regexp.MustCompile(`peer="[^"]*"`)
	for _, m := range regexp.MustCompile(`(?m)^(sheaf_.*) (\S+)$`).FindAllStringSubmatch(text, -1) {
		n, _ := strconv.ParseFloat(m[2], 64)
		sums[peerLabel.ReplaceAllString(m[1], "")] += n
	}
	return sums
}

func TestSummaryIsTheSumOfAllPeers(t *testing.T) {
	source, next := new(fixedReporter), uint64(0)
	for _, name := range []string{"a", "b", "c"} {
		p := status.Peer{Name: name, State: "standby", Up: name != "c", Lanes: []status.Lane{{Class: "messages"}, {Class: "bulk"}}}
		for _, v := range []reflect.Value{reflect.ValueOf(&p), reflect.ValueOf(&p.Lanes[0]), reflect.ValueOf(&p.Lanes[1])} {
			fill(v.Elem(), &next)
		}
		source.status.Peers = append(source.status.Peers, p)
	}
	text := get(metricsHandler(source, true))
	summary := sumOverPeers(text)
	describesOneLink := regexp.MustCompile(`^sheaf_(link_(state|rate)|lane_up)`)
	for series, want := range sumOverPeers(get(metricsHandler(source, false))) {
		if got, ok := summary[series]; (!ok || got != want) && !describesOneLink.MatchString(series) {
			t.Errorf("%s is %v, want %v", series, got, want)
		}
	}
	got := regexp.MustCompile(`(?m)^(.*peer="[abc]"|sheaf_peers.*"up").*`).FindAllString(text, -1)
	want := []string{
		`sheaf_link_state{peer="c",state="standby"} 1`,
		`sheaf_peer_up{peer="a"} 1`, `sheaf_peer_up{peer="b"} 1`, `sheaf_peer_up{peer="c"} 0`, `sheaf_peers{state="up"} 2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}
