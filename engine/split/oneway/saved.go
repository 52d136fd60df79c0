package oneway

// GiveUp stops following a connection whose first bytes are gone.
func (c *Conn) GiveUp() { *c = Conn{isBegun: true} }
