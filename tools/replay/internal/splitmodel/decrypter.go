package splitmodel

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
	"sheaf/parsers/tls"
)

// A decrypter recovers what the hosts of one TLS connection wrote, from its ClientHello on.
type decrypter struct {
	table *seal.Table
	// conns and next are indexed by End. A Conn is nil until its end has sent a record.
	conns [2]*seal.Conn
	next  [2]seqnum.Value
	// hasKeys is set once the session keys have fitted a record, and hasData once one had an application's data.
	hasKeys, hasData bool

	opened []byte
	pieces []seal.Piece
}

func newDecrypter(secrets seal.Source, server netip.AddrPort) *decrypter {
	cfg := seal.Config{Secrets: secrets, Served: func(a netip.AddrPort) bool { return a == server }}
	const directions = 2
	return &decrypter{table: seal.NewTable(cfg, directions)}
}

// appendPlaintext appends the application's data in a payload, which is borrowed for the call and follows a gap of the
// given length. It also returns how many bytes after the handshake were missing or could not be decrypted.
func (d *decrypter) appendPlaintext(
	dst []byte, from End, key *parsers.FlowKey, gap int, payload []byte,
) (plaintext []byte, missed int) {
	d.table.Passed(key, 0, payload) // The other direction needs this one's hello.
	if d.conns[from] == nil {
		d.conns[from] = d.table.Flow(0, key)
		d.conns[from].Begin(0)
		d.next[from] = 1
	}
	seq := d.next[from].Add(seqnum.Size(gap))
	d.next[from] = seq.Add(seqnum.Size(len(payload)))
	d.opened, d.pieces, _ = d.conns[from].Out.Open(d.opened[:0], d.pieces[:0], seq, payload)

	if d.hasData {
		missed = gap
	}
	for _, p := range d.pieces {
		d.hasKeys = d.hasKeys || !p.Plain
		switch {
		case p.Plain && d.hasData:
			missed += p.To - p.At
		case !p.Plain && !p.Closing && p.Type == uint8(tls.ApplicationData):
			d.hasData = true
			dst = append(dst, d.opened[p.At:p.To]...)
		}
	}
	return dst, missed
}
