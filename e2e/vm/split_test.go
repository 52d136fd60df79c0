//go:build linux

package vm

import (
	"fmt"
	"testing"

	"sheaf/e2e/internal/lab"
)

// The connections of a virtual machine are split too.
func TestSplitGuest(t *testing.T) {
	lab.Parallel(t)
	base, at, k := lab.New(t, 2), guestID{1, 1}, portKinds[0]
	l := base.Split(lab.TunnelOptions{Ports: map[*lab.Site]string{base.Clients(): guestTables(base, 1, 1, "")}}, `window = "300ms"`)
	broker := l.Broker().StartMosquittoWith(nil, "log_type notice")
	h := &hypervisor{Lab: base, guests: []*guest{boot(l.Clients().Router, machine{name: "guest", nics: guestNICs(l.Lab, at)})}}
	h.use(k)
	for qos := range byte(2) { // The guest uses IPv6 at QoS 1.
		c := h.converse(fmt.Sprint("guest", qos), qos)
		c.publish(10, fastInterval)
		c.settled()
		c.end()
		broker.AwaitOutput(fmt.Sprintf("New client connected from %v:", at.addresses(k)[qos]))
	}
	l.WantOpened(2)
	l.WantReleased()
}
