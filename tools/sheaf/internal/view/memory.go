package view

import (
	"fmt"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

const raiseMemory = "raise memory.process or the memory of the service, container or host"

// MemoryUse describes how much of the process's memory limit is taken.
func MemoryUse(m status.Memory) string {
	used := display.Size(float64(m.Used))
	if m.Limit > 0 {
		used += " of " + display.Size(float64(m.Limit))
	}
	return fmt.Sprintf("%s is used or reserved, with %s for connections", used, display.Size(float64(m.Connections)))
}

// MemoryShortage returns what a gateway refuses for lack of memory, and the fix. Both are empty if it has room.
func MemoryShortage(m status.Memory) (problem, fix string) {
	switch {
	case m.RefusesPeers && m.RefusesSplit:
		return "further sites are refused, and new connections use packet mode", raiseMemory + ", or add a hub"
	case m.RefusesPeers:
		return "further sites are refused", raiseMemory + ", or add a hub"
	case m.RefusesSplit:
		return "new connections use packet mode", raiseMemory + ", and memory.connections if it is set"
	}
	return "", ""
}

// MemoryCost is like MemoryShortage for a lack of memory that only costs bytes.
func MemoryCost(m status.Memory) (problem, fix string) {
	if !m.FreesTables {
		return "", ""
	}
	return "compression tables are freed to make room, so more memory would save bytes", raiseMemory
}

func (l *warnings) addMemory(m status.Memory) {
	problem, fix := MemoryShortage(m)
	if problem == "" {
		problem, fix = MemoryCost(m)
	}
	if problem != "" {
		*l = append(*l, Warning{
			Topic: TopicExamined,
			Text:  advice.Textf("memory is full: %s", problem),
			Fix:   advice.Plain(fix),
		})
	}
}
