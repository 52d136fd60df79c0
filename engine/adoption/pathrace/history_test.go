package pathrace

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/ways"
)

func deviceNumber(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }

func TestDevicesAreBounded(t *testing.T) {
	h := newHistory()
	for i := range maxDevices + 1 {
		h.lose(sec, ways.Client{Address: deviceNumber(i)}, CauseClosed)
	}
	if r, _ := h.begin(sec, deviceNumber(maxDevices)); len(h.devices) != maxDevices || r.prefersDirect {
		t.Fatalf("%d devices are remembered", len(h.devices))
	}
	if r, p := h.begin(sec, deviceNumber(0)); !r.prefersDirect || p.lost != CauseClosed {
		t.Error("the first device has been forgotten")
	}
	h.lose(sec, ways.Client{Address: deviceNumber(maxDevices)}, CauseClosed)
	if r, _ := h.begin(sec, deviceNumber(maxDevices)); len(h.devices) != maxDevices || !r.prefersDirect {
		t.Error("a device with nothing to remember has not made room")
	}
}

func TestOutageExplainsASilence(t *testing.T) {
	h := newHistory()
	h.answeredDirectly(time.Hour, answer{client: ways.Client{Address: deviceNumber(1)}, cause: CauseSilent})
	h.lose(time.Hour, ways.Client{Address: deviceNumber(2)}, CauseSilent)
	h.observe(time.Hour+sec, Link{Down: true})
	h.observe(time.Hour+5*sec, Link{})
	if r, _ := h.begin(time.Hour+5*sec, deviceNumber(2)); r.prefersDirect || h.cause != CauseOutage {
		t.Errorf("the direct path is preferred: %v, because %v", r.prefersDirect, h.cause)
	}
}

func TestStoppedServerExplainsALostAttempt(t *testing.T) {
	client := netip.MustParseAddr("10.1.0.1")
	for _, test := range []struct {
		cause         Cause
		downAfter     time.Duration
		prefersDirect bool
	}{
		{CauseClosed, raceTime - 1, false},
		{CauseRefused, 0, false},
		{CauseClosed, raceTime, true},
		{CauseSilent, 0, true},
	} {
		h := newHistory()
		h.lose(sec, ways.Client{Address: client}, test.cause)
		h.failedOnBothPaths(sec + test.downAfter)
		if r, _ := h.begin(minute, client); r.prefersDirect != test.prefersDirect {
			t.Errorf("%+v: got %v", test, r.prefersDirect)
		}
	}
}
