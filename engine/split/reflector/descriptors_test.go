package reflector

import (
	"testing"
	"time"
)

func (h *testHost) hasDescriptors(n int) (has bool) {
	h.locked(func() { has = h.spare == nil || *h.spare >= n })
	return has
}

func (h *testHost) leaveDescriptors(n int) { h.locked(func() { h.spare = &n }) }

func TestNoClientIsTakenWhileDescriptorsAreShort(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		for _, spare := range []int{spareDescriptors, spareDescriptors - 1, spareDescriptors} {
			h.leaveDescriptors(spare)
			time.Sleep(countInterval)
			if got := h.CanAccept(h.broker.Addr()); got != (spare == spareDescriptors) {
				t.Errorf("CanAccept is %v with %d descriptors", got, spare)
			}
		}
	})
}

func TestClientThatCannotBeAcceptedIsReset(t *testing.T) {
	for _, a := range []addresses{ipv4, ipv6} {
		runHost(t, a, func(h *testHost) {
			h.CanAccept(h.broker.Addr())
			done := h.accept()
			h.want("SA", true)
			h.leaveDescriptors(0)
			h.fromDevice(ack, 101, 501)
			h.want("R", false)
			if r := <-done; r.err == nil || h.CanAccept(h.broker.Addr()) {
				t.Errorf("the request ends with %v, and CanAccept is %v", r.err, h.CanAccept(h.broker.Addr()))
			}
		})
	}
}
