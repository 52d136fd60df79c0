package pathrace

import (
	"net/netip"
	"testing"
	"time"
)

func deviceNumber(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }

func TestDevicesAreBounded(t *testing.T) {
	var h history
	for i := range maxDevices + 1 {
		h.lose(sec, deviceNumber(i), CauseClosed)
	}
	if r, _ := h.begin(sec, deviceNumber(maxDevices)); len(h.devices) != maxDevices || r.prefersDirect {
		t.Fatalf("%d devices are remembered", len(h.devices))
	}
	if r, lost := h.begin(sec, deviceNumber(0)); !r.prefersDirect || lost != CauseClosed {
		t.Error("the first device has been forgotten")
	}
	h.lose(sec, deviceNumber(maxDevices), CauseClosed)
	if r, _ := h.begin(sec, deviceNumber(maxDevices)); len(h.devices) != maxDevices || !r.prefersDirect {
		t.Error("a device with nothing to remember has not made room")
	}
}

func TestHoldGrowsUpToItsBound(t *testing.T) {
	var h history
	now, client := time.Hour, deviceNumber(1)
	for _, want := range []time.Duration{minHold, 4 * minHold, 16 * minHold, maxHold, maxHold} {
		h.returned(now, client)
		now += relapseTime - 1
		h.landed(now, client, CauseOutage)
		if got := h.returnTime(client, now) - now; got != want {
			t.Errorf("the device is left alone for %v, want %v", got, want)
		}
		now += want
	}
	h.returned(now, client)
	now += relapseTime
	h.landed(now, client, CauseOutage)
	if got := h.returnTime(client, now) - now; got != returnDelay {
		t.Errorf("a device that has stayed in the tunnel for long is left alone for %v", got)
	}
}

func TestSimultaneousFailuresCountOnce(t *testing.T) {
	var h history
	for i := range 10 {
		h.answeredDirectly(time.Hour+time.Duration(i)*ms, answer{client: deviceNumber(i), began: time.Hour - sec, cause: CauseRefused})
	}
	if h.avoidsTunnel(time.Hour + minAvoidance + sec) {
		t.Errorf("the tunnel is avoided until %v", h.avoidUntil)
	}
}

func TestOutageExplainsASilence(t *testing.T) {
	var h history
	h.answeredDirectly(time.Hour, answer{client: deviceNumber(1), cause: CauseSilent})
	h.lose(time.Hour, deviceNumber(2), CauseSilent)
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
		var h history
		h.lose(sec, client, test.cause)
		h.failedOnBothPaths(sec + test.downAfter)
		if r, _ := h.begin(minute, client); r.prefersDirect != test.prefersDirect {
			t.Errorf("%+v: got %v", test, r.prefersDirect)
		}
	}
}
