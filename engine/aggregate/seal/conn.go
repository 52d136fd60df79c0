package seal

import (
	"time"

	"sheaf/parsers"
	"sheaf/parsers/tls"
)

// A Conn is what one gateway knows of a TLS connection: it opens the direction that it
// sends, and seals the one that it receives.
type Conn struct {
	Out Opener
	In  Sealer

	table      *Table
	key        parsers.FlowKey // of the direction that is sent
	fromClient bool            // that is the client's
	index      int             // in table.all
	used       time.Duration
	sending    bool // the Merger knows the flow
	receiving  bool // the peer has a context for the other direction
	closed     bool // nothing more of the direction that is sent is opened
	over       bool // nothing more comes of the other
	ended      bool // closed at any time: what the peer says it keeps, it may forget at any moment

	weight  weight // as the table has counted it
	own     bool   // it is held for a flow that is or was sent, and not for the peer
	crowded bool   // there was no room when it last asked for some
	removed bool   // from the table

	random, serverRandom       [RandomLen]byte
	hasRandom, hasServerRandom bool
	suite                      Suite // 0 until it is known
	proof                      proof // It is valid once the entry of the Source is bound to this flow.
	theirs                     [stages]known
	said                       [stages]saidBefore
	untold                     bool // some of theirs may have to be told
	certificates               bool // the server asks the client for one
	complete                   bool // nothing more can be learnt of the secrets
	asked                      int
	counted                    bool // among the connections that were opened
	refused                    bool // among those with a suite that is not known
}

// opens says whether the connection may be opened here.
func (c *Conn) opens() bool { return c.table.allows(&c.key, c.fromClient) }

// trusted says whether the peer may tell of the connection: its end there is one that the
// peer may send from.
func (c *Conn) trusted() bool {
	trusted := c.table.cfg.Trusted
	return trusted == nil || trusted(c.key.DstAddr())
}

// TLS13 says whether the connection is known to be of TLS 1.3.
func (c *Conn) TLS13() bool { return c.suite.TLS13() }

// hello reads the start of a ClientHello if the client sent b, and of a ServerHello if the
// server did. In a capture, either may come first.
func (c *Conn) hello(b []byte, fromClient bool) {
	if fromClient {
		random, ok := tls.ClientRandom(b)
		if !ok {
			return
		}
		if c.hasRandom && random != c.random {
			c.forget()
		}
		c.random, c.hasRandom = random, true
		c.lookUp()
		return
	}
	random, suite, retry, ok := tls.ServerHello(b)
	if !ok {
		return
	}
	if retry { // in TLS 1.3, with the suite that is to be (RFC 8446 section 4.1.4)
		c.suite = Suite(suite)
		return
	}
	if c.hasServerRandom && random != c.serverRandom {
		c.forget()
	}
	c.serverRandom, c.hasServerRandom, c.suite = random, true, Suite(suite)
	if !c.table.supports(c.suite) && !c.refused {
		c.refused = true
		c.table.stats.refuse(c.suite)
	}
	c.lookUp()
}

// forget forgets the secrets of the connection before, which had the same ports.
func (c *Conn) forget() {
	c.Out.unkey()
	for i := range c.theirs {
		clear(c.theirs[i].material)
	}
	c.theirs = [stages]known{}
	c.certificates, c.proof = false, proof{}
	c.hasRandom, c.hasServerRandom, c.suite, c.untold, c.complete, c.asked, c.counted, c.refused = false, false, 0, false, false, 0, false, false
}

// renew begins an epoch: the peer knows nothing.
func (c *Conn) renew() {
	c.sending, c.receiving = false, false
	c.Out.anew()
	if k := c.In.keys; k != nil {
		c.theirs[stageHandshake] = known{}
		c.theirs[c.In.stage] = known{k.Suite(), append([]byte(nil), k.Material()...), c.In.number, false}
	}
	for s := range c.theirs {
		c.theirs[s].told = false
	}
	c.unsay()
	c.untold = true
	c.In.Clear()
}

// unsay forgets what was said, which the far end does not refer to any more.
func (c *Conn) unsay() {
	for i := range c.said {
		clear(c.said[i].material)
		c.said[i] = saidBefore{}
	}
}

// count counts an opened record with n bytes of content.
func (c *Conn) count(n int) {
	s := c.table.stats
	s.Records++
	s.Bytes += uint64(n)
	if !c.counted {
		c.counted = true
		s.Connections++
	}
}

// carried counts protected records that were not opened.
func (c *Conn) carried(records uint64) {
	why := CarriedSecrets
	switch {
	case c.suite != 0 && !c.table.supports(c.suite):
		why = CarriedSuite
	case c.crowded:
		why = CarriedMemory
	case c.Out.keys.spared(&c.Out):
		why = CarriedShort
	case c.Out.keys.any():
		why = CarriedMismatch
	}
	c.table.stats.Carried[why] += records
}

// Passed counts protected records that somebody else has found in a segment, while it is
// not known here where records begin.
func (c *Conn) Passed(records uint64) {
	if c.Out.lost {
		c.carried(records)
	}
}
