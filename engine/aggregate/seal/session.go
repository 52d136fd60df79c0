package seal

import (
	"net/netip"
	"slices"
)

// A Session holds a server's keys for a connection whose handshake an earlier process has made. No hello will cross the
// lane that could identify its secrets, so its addresses identify it.
type Session struct {
	Suite   Suite
	In, Out Traffic
}

// A Traffic is one direction of a [Session].
type Traffic struct {
	Material []byte // Material is owned, and has the form that [NewKeys] takes.
	Near     uint64 // Near is a recent sequence number.
}

// Clone returns a copy that owns its keys.
func (s *Session) Clone() *Session {
	clone := *s
	clone.In.Material = slices.Clone(s.In.Material)
	clone.Out.Material = slices.Clone(s.Out.Material)
	return &clone
}

// Clear overwrites the keys.
func (s *Session) Clear() {
	clear(s.In.Material)
	clear(s.Out.Material)
}

// resume takes the keys of the connection's Session, if it has one. Only an outbound flow may cause the call, because
// its route shows that the client lies behind this peer.
func (c *Conn) resume() {
	find := c.table.cfg.Resumed
	// A Session has only a server's keys. If a hello has been seen, its random identifies the secrets instead.
	if find == nil || c.fromClient || c.hasRandom || c.complete {
		return
	}
	client := netip.AddrPortFrom(c.key.DstAddr(), c.key.DstPort)
	s := find(client, server(&c.key, false))
	if s == nil {
		return
	}
	defer s.Clear()

	if !c.roomForKeys() {
		return
	}
	keys, err := NewKeys(s.Suite, s.Out.Material)
	if err != nil {
		return
	}

	c.suite = s.Suite
	c.complete = true
	c.Out.keys.learn(stageTraffic, keys, s.Out.Near, true)
	if k := &c.inboundKeys[stageTraffic]; k.material == nil {
		*k = inboundKey{suite: s.Suite, material: slices.Clone(s.In.Material), near: s.In.Near}
		c.keysPending = true
	}
}
