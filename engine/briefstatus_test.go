//go:build bubble && linux

package engine

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestClientCanOmitTopics(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "control")
	texts, address := userspaceTexts(t, echoServer(t), "quic")
	hub := start(t, strings.Replace(texts[1], `"off"`, strconv.Quote(socket), 1))
	waitUp(t, start(t, texts[0]), hub)
	wantEcho(t, dial(t, address), codectest.Publish("meter", "1", 0))

	for _, omits := range []bool{true, false} {
		s, err := NewClient(socket).SelectStatus(t.Context(), status.Selection{OmitTopics: omits})
		must(t, err)
		l := s.Peers[0].Lanes[tunnel.ClassMessages]
		events := slices.Concat(l.Events, l.ReceivedEvents)
		if slices.ContainsFunc(events, func(e status.Event) bool { return e.Event == "meter" }) == omits {
			t.Errorf("with OmitTopics %t: %+v", omits, events)
		}
	}
}
