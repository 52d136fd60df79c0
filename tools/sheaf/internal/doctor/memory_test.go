package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestFullMemoryFails(t *testing.T) {
	for m, want := range map[status.Memory]string{
		{RefusesPeers: true}: "FAIL memory further sites are refused",
		{RefusesSplit: true}: "FAIL memory new connections use packet mode",
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t), status: &engine.Status{Memory: m}}
		x.wantFinding("peers", want)
	}
	x := &trial{T: t, fakeHost: newFakeHost(t), status: &engine.Status{Memory: status.Memory{Refused: 1}}}
	if got := strings.Join(x.findings("peers"), " "); strings.Contains(got, "FAIL memory") {
		t.Errorf("a hub that has room again: %q", got)
	}
}

func TestFreedTablesOnlyWarn(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t), status: &engine.Status{Memory: status.Memory{FreesTables: true}}}
	x.wantFinding("peers", "warn memory compression tables are freed to make room, so more memory would save bytes")
}
