package view

import (
	"sheaf/engine"
	"sheaf/engine/status"
)

const stateDown = "down"

// StateAtHub returns the text for a peer's state. A hub with other replicas cannot tell that a site is down.
func StateAtHub(state string, otherReplicas int) string {
	if state == stateDown && otherReplicas > 0 {
		return "not here"
	}
	return state
}

// MayBeElsewhere reports whether a peer may be connected to another replica of the hub.
func MayBeElsewhere(s *engine.Status, p *status.Peer) bool {
	return s.OtherReplicas > 0 && p.Endpoint == "" && p.Condition() == stateDown
}
