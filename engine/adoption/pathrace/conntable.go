package pathrace

import (
	"iter"
	"net/netip"
	"slices"
)

// A connTable holds a server's connections. Its indexes keep a login from visiting the connections of other clients,
// and the step that follows each login from visiting those in the tunnel. The server's lock guards it.
type connTable struct {
	byClient connIndex
	// unordered has the connections whose bytes a later one could overtake: those without a path, and those whose leg
	// does not keep the order itself.
	unordered connIndex
	// direct has the connections that have taken the direct path, including those that have been reset since.
	direct map[*conn]struct{}
}

func newConnTable() connTable {
	return connTable{byClient: connIndex{}, unordered: connIndex{}, direct: map[*conn]struct{}{}}
}

func (t *connTable) add(c *conn) {
	t.byClient.add(c)
	t.unordered.add(c)
}

// place updates the indexes for a connection that has chosen its leg.
func (t *connTable) place(c *conn) {
	if c.path == pathDirect {
		t.direct[c] = struct{}{}
	}
	if c.chosen.stream.KeepsOrder() {
		t.unordered.remove(c)
	}
}

func (t *connTable) remove(c *conn) {
	t.byClient.remove(c)
	t.unordered.remove(c)
	delete(t.direct, c)
}

// all visits every connection.
func (t *connTable) all() iter.Seq[*conn] {
	return func(yield func(*conn) bool) {
		for _, conns := range t.byClient {
			for _, c := range conns {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// A connIndex has the connections of each client's address, oldest first.
type connIndex map[netip.Addr][]*conn

func (x connIndex) add(c *conn) {
	client := c.client.Addr()
	x[client] = append(x[client], c)
}

func (x connIndex) remove(c *conn) {
	client := c.client.Addr()
	i := slices.Index(x[client], c)
	switch {
	case i < 0:
	case len(x[client]) == 1:
		delete(x, client)
	default:
		x[client] = slices.Delete(x[client], i, i+1)
	}
}
