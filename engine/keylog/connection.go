package keylog

import (
	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
)

// A connection holds the secrets of one TLS handshake.
//
// A replayed ClientHello makes the server log a second handshake under the same random, and
// a line does not say which of the two it belongs to. The entry is therefore frozen at the
// first sign of a second handshake. A TLS library logs all handshakes in the same order, so
// the lines before that point belong together.
type connection struct {
	random  [seal.RandomLen]byte
	secrets [numLabels]secret
	flow    parsers.FlowKey // The flow that owns the secrets, if bound is set.
	bound   bool
	frozen  bool // Further lines are ignored.
	asked   bool // The entry has been looked up.
}

// add stores the secret of a line, unless it may belong to another handshake.
func (c *connection) add(e *entry, ordered bool) {
	c.frozen = c.frozen || c.conflicts(e, ordered)
	if !c.frozen {
		c.secrets[e.label] = e.secret
	}
}

// conflicts reports whether a line must come from another handshake than the stored ones.
func (c *connection) conflicts(e *entry, ordered bool) bool {
	switch {
	case c.has(e.label):
		return c.secrets[e.label] != e.secret
	case e.label == master:
		return c.secrets != [numLabels]secret{}
	case c.has(master):
		return true
	}
	// The client's traffic secret is derived after both handshake secrets. If it came first,
	// it is the tail of a handshake whose other lines were lost, for example in a restart.
	return ordered && c.has(clientTraffic) && (e.label == clientHandshake || e.label == serverHandshake)
}

func (c *connection) has(l label) bool { return c.secrets[l].n > 0 }

// complete reports whether every secret of the handshake has been logged.
func (c *connection) complete() bool {
	return c.has(master) ||
		(c.has(clientHandshake) && c.has(serverHandshake) && c.has(clientTraffic) && c.has(serverTraffic))
}

// bind makes flow the owner if there is none, and reports whether it is the owner.
func (c *connection) bind(flow parsers.FlowKey) bool {
	if !c.bound {
		c.flow = flow
		c.bound = true
	}
	return c.flow == flow
}
