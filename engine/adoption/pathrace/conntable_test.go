package pathrace

import (
	"testing"
	"time"

	"sheaf/engine/ways"
)

// wantVisits checks how many entries a login of device 1 has to visit, and how many a step has to.
func (w *world) wantVisits(when string, byLogin, byStep int) {
	w.t.Helper()
	w.change(func() {})
	w.Status()
	w.Server.mu.Lock()
	defer w.Server.mu.Unlock()
	gotLogin := len(w.conns.unordered[deviceNumber(1)])
	gotStep := len(w.conns.direct) + len(w.history.directDevices)
	if gotLogin != byLogin || gotStep != byStep {
		w.t.Errorf("%s: a login visits %d entries and a step %d, want %d and %d", when, gotLogin, gotStep, byLogin, byStep)
	}
}

func TestLoginVisitsOnlyWhatItCouldOvertake(t *testing.T) {
	const devices = 20
	runWorld(t, func(w *world) {
		var all []*client
		for device := range byte(devices) {
			all = append(all, w.dial(device, login).want("T", 2*rtt))
		}
		w.wantVisits("in packet mode", 1, 0)

		w.change(func() { w.isSplit = true })
		for range devices {
			all = append(all, w.dial(1, login).want("T", 2*rtt))
		}
		w.wantVisits("with more streams from one address", 1, 0)

		w.change(func() { w.tunnel = refuses })
		all = append(all, w.dial(2, login).want("D", 3*rtt))
		w.wantVisits("with a device on the direct path", 1, 2)

		for _, c := range all {
			c.Reset()
		}
		time.Sleep(ways.CountTime + sec)
		w.wantVisits("after the end of all connections", 0, 0)
		w.Server.mu.Lock()
		defer w.Server.mu.Unlock()
		if n := len(w.conns.byClient) + len(w.conns.unordered); n != 0 {
			t.Errorf("the indexes keep %d addresses without a connection, want none", n)
		}
	})
}
