//go:build slim

package parsers

import (
	"encoding/binary"

	"sheaf/parsers/ip"
)

// A Decoder takes IP packets apart. The zero value is ready.
//
// The slim build does without gopacket's second opinion: to link its layers keeps 5 MB
// resident, most of it tables that are filled at the start.
type Decoder struct{}

// transport reads a TCP (RFC 9293, section 3.1) or UDP header that was checked.
func (*Decoder) transport(seg *Segment) error {
	if b := seg.Packet[seg.HeaderLen:]; seg.Key.Proto == ip.TCP {
		seg.Seq, seg.Ack, seg.Flags = binary.BigEndian.Uint32(b[4:]), binary.BigEndian.Uint32(b[8:]), b[13]
	}
	return nil
}
