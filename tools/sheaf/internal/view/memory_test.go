package view

import (
	"testing"

	"sheaf/engine/status"
)

func TestFullMemoryIsAWarning(t *testing.T) {
	for m, want := range map[status.Memory]string{
		{Refused: 3}:                             "",
		{RefusesPeers: true}:                     "memory is full: further sites are refused",
		{RefusesSplit: true}:                     "memory is full: new connections use packet mode",
		{RefusesPeers: true, RefusesSplit: true}: "memory is full: further sites are refused, and new connections use packet mode",
		{RefusesPeers: true, FreesTables: true}:  "memory is full: further sites are refused",
		{FreesTables: true}:                      "memory is full: compression tables are freed to make room, so more memory would save bytes",
	} {
		var got string
		for _, w := range Warnings(&status.Gateway{Memory: m}) {
			got += w.Text.Words
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", m, got, want)
		}
	}
}
