package keepalive

// Ping makes a ping to the broker due at the end of the current packet, without regard to the keepalive. Its answer
// shows that the broker has read all packets before it. The connection must be [Conn.Local], and beside the broker.
func (c *Conn) Ping() { c.owed = max(c.owed, 1) }

// AwaitsAnswer reports whether a ping to the broker is due or unanswered.
func (c *Conn) AwaitsAnswer() bool { return c.owed > 0 || c.awaited > 0 }
