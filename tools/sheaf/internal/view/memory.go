package view

import (
	"fmt"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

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
	const raise = "raise memory.process or the memory of the service, container or host"
	switch {
	case m.RefusesPeers && m.RefusesSplit:
		return "further sites are refused, and new connections use packet mode", raise + ", or add a hub"
	case m.RefusesPeers:
		return "further sites are refused", raise + ", or add a hub"
	case m.RefusesSplit:
		return "new connections use packet mode", raise + ", and memory.connections if it is set"
	}
	return "", ""
}

func (l *warnings) addMemory(m status.Memory) {
	if problem, fix := MemoryShortage(m); problem != "" {
		*l = append(*l, Warning{Topic: TopicExamined, Text: advice.Textf("memory is full: %s", problem), Fix: advice.Plain(fix)})
	}
}
