package restart

import "sheaf/engine/status"

// backlogCopies is how many times its size a backlog takes on top while it is saved: as a copy, as text in a buffer that
// grows, and in the store. The tenth of a service's memory that the gateway's limit leaves covers the rest of the state.
const backlogCopies = 4

// HasRoom reports whether the gateway has the memory to save the bytes that its connections hold. Otherwise the kernel
// could kill it with all of them, where a stop delivers them.
func (g *Gateway) HasRoom(memory status.Memory) bool {
	var backlog int64
	for _, s := range g.stacks() {
		backlog += s.Buffered()
	}
	for _, p := range g.Peers.All() {
		backlog += p.Split.Buffered()
	}
	return fits(backlog, memory)
}

func fits(backlog int64, memory status.Memory) bool {
	spare := memory.Limit / 20 // Even a full gateway can save a small backlog.
	return memory.Limit == 0 || backlogCopies*backlog <= max(memory.Limit-memory.Used, 0)+spare
}
