package view

import (
	"fmt"
	"io"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/tools/sheaf/internal/base/display"
)

// writeSteering writes the path to each server that a site's hub has adopted.
func writeSteering(w io.Writer, s *engine.Status) {
	label := "adopted"
	for i := range s.Steering {
		writeField(w, label, DescribeSteering(s, &s.Steering[i]))
		if remedy := waycount.Remedy(s.Steering[i].DirectWhy); remedy != "" {
			writeField(w, "", "  to fix: "+remedy+`; then run "sheaf set --reconnect" on the hub`)
		}
		label = ""
	}
}

// DescribeSteering says which path the connections to an adopted server take, and why.
func DescribeSteering(s *engine.Status, t *status.Steering) string {
	text := describeNewConnections(s, t)
	if t.DirectLimit != "" {
		text += "; " + t.DirectLimit
	}
	if t.Direct == 0 {
		return text
	}
	text += "; " + display.Count(uint64(t.Direct), "device") + " on the direct path"
	if t.DirectWhy != "" && t.DirectWhy != t.Why {
		text += ": " + t.DirectWhy
	}
	return text
}

func describeNewConnections(s *engine.Status, t *status.Steering) string {
	switch {
	case t.Tunnel && len(t.From) == 0:
		return fmt.Sprintf("TCP to %v uses the tunnel, because %s", t.Server, t.Why)
	case t.Tunnel && t.Why != "":
		return fmt.Sprintf("TCP to %v uses the tunnel only from %s, because %s%s",
			t.Server, display.List(t.From), t.Why, describeNextTry(s, t))
	case t.Tunnel:
		return fmt.Sprintf("TCP to %v uses the tunnel, from %s", t.Server, display.List(t.From))
	case t.NeedsTLS:
		return fmt.Sprintf("%v does not use the tunnel, because %s%s; only TLS may take the direct path to a private address",
			t.Server, t.Why, describeNextTry(s, t))
	}
	return fmt.Sprintf("%v uses the direct path, because %s%s", t.Server, t.Why, describeNextTry(s, t))
}

func describeNextTry(s *engine.Status, t *status.Steering) string {
	if wait := t.Return.Sub(timeOf(s)).Round(time.Second); wait > 0 {
		return "; next try in " + display.Duration(wait)
	}
	return ""
}
