//go:build !slim

package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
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
	}}}))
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
	h := metricsHandler(source)
	for _, c := range []struct{ total, headers, want uint64 }{{100, 90, 90}, {100, 40, 90}, {200, 95, 95}, {10, 5, 5}} {
		source.status.Peers[0].Received = status.Traffic{BytesWire: c.total, Link: status.LinkBytes{Headers: c.headers}}
		if want := fmt.Sprintln(`{direction="received",kind="headers",peer="a"}`, c.want); !strings.Contains(get(h), want) {
			t.Errorf("%+v: missing %s", c, want)
		}
	}
}
