package replay

import (
	"bytes"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
	"sheaf/pcap"
)

// maxPadded is the length up to which Ethernet's padding and check sequence may be a packet's last bytes.
const maxPadded = 50

// An ipStart is the part of an IP header that has the length and the checksum.
type ipStart [12]byte

// withLength returns a copy of an offloaded TCP segment with its captured length in the IP header,
// or nil for any other packet. A sender with segmentation offload may leave that field 0 for the network card,
// so a gateway never sees it so.
func withLength(packet []byte) []byte {
	if len(packet) <= maxPadded {
		return nil
	}
	switch v4, v6 := header.IPv4(packet), header.IPv6(packet); header.IPVersion(packet) {
	case header.IPv4Version:
		fits := int(v4.HeaderLength()) <= len(packet) && len(packet) <= pcap.MaxIPv4
		if v4.TotalLength() != 0 || v4.Protocol() != ip.TCP || !fits {
			return nil
		}
		filled := header.IPv4(bytes.Clone(packet))
		filled.SetTotalLength(uint16(len(packet)))
		if v4.IsChecksumValid() { // Otherwise the checksum is offloaded too, as in the sender's other packets.
			filled.SetChecksum(0)
			filled.SetChecksum(^filled.CalculateChecksum())
		}
		return filled
	case header.IPv6Version:
		if v6.PayloadLength() != 0 || v6.NextHeader() != ip.TCP || len(packet) > pcap.MaxIPv6 {
			return nil
		}
		filled := header.IPv6(bytes.Clone(packet))
		filled.SetPayloadLength(uint16(len(packet) - header.IPv6MinimumSize))
		return filled
	}
	return nil
}

// fillLength returns the next packet of the capture as the gateway gets it.
func (r *Replay) fillLength(packet []byte) []byte {
	filled := withLength(packet)
	if filled == nil {
		return packet
	}
	r.offloaded++
	if isRebuilt := r.cfg.Split == nil || !r.cfg.Split.Only; isRebuilt && r.cfg.Rebuilt != nil {
		if r.unfilled == nil {
			r.unfilled = make(map[int]ipStart)
		}
		r.unfilled[r.number+1] = ipStart(packet)
	}
	return filled
}

// asCaptured undoes fillLength for the packet with the given number, which has been rebuilt exactly.
func (r *Replay) asCaptured(number int, packet []byte) []byte {
	start, ok := r.unfilled[number]
	if !ok {
		return packet
	}
	delete(r.unfilled, number)
	return append(start[:], packet[len(start):]...)
}
