package reflector

import (
	"net/netip"
	"testing"
	"time"
)

// Each new connection may start a sweep. A device with a long keepalive must not lose its connection to that.
func TestSilentConnectionOutlastsSweeps(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		stream := h.open()
		defer stream.Close()
		for i := range uint16(3) {
			time.Sleep(orphanTime)
			h.side.Input([][]byte{segment(netip.AddrPortFrom(h.device.Addr(), 5000+i), h.broker, syn, 1, 0)})
			h.want("", true)
		}
		h.fromKernel(segment(h.socket(), h.alias, ack, 501, 101))
		h.want("A", true)
	})
}
