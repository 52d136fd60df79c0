//go:build slim

package parsers

import (
	"encoding/binary"

	"sheaf/parsers/ip"
)

// A Decoder parses IP packets. The zero value is ready.
//
// The slim build does not cross-check with gopacket, because linking its layers costs 5 MB of resident memory,
// mostly for tables that are filled at startup.
type Decoder struct{}

// transport parses a TCP (RFC 9293, section 3.1) or UDP header whose lengths have been validated.
func (*Decoder) transport(seg *Segment) error {
	if b := seg.Packet[seg.HeaderLen:]; seg.Key.Proto == ip.TCP {
		seg.Seq, seg.Ack, seg.Flags = binary.BigEndian.Uint32(b[4:]), binary.BigEndian.Uint32(b[8:]), b[13]
	}
	return nil
}
