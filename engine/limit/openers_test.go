package limit

import (
	"testing"
	"time"

	"sheaf/parsers/ip"
)

func TestPeersFlowIsForgottenAfterSilence(t *testing.T) {
	for silence, isForgotten := range map[time.Duration]bool{2*briefTime - 1: false, 2 * briefTime: true} {
		c := &caller{T: t, proto: ip.UDP}
		c.flows.Permitted(0, c.packet(1, 0, true))
		c.send(silence, 1, 0)
		c.want(silence, 1, 0, isForgotten)
	}
}

func TestPeersFlowsAreBounded(t *testing.T) {
	for flows, isForgotten := range map[int]bool{2 * maxGeneration: false, 2*maxGeneration + 1: true} {
		c := &caller{T: t, proto: ip.UDP}
		for port := range flows {
			c.flows.Permitted(0, c.packet(1+port, 0, true))
		}
		c.send(0, 1, 0)
		c.want(0, 1, 0, isForgotten)
	}
}
