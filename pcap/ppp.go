package pcap

import "encoding/binary"

// The first bytes of frames in HDLC-like framing.
const (
	hdlcAllStations = 0xff // PPP, RFC 1662 section 3.1
	hdlcControl     = 0x03 // unnumbered information, here and in Frame Relay
	hdlcUnicast     = 0x0f // Cisco, RFC 1547 section 4.3.1
	hdlcBroadcast   = 0x8f
)

// stripHDLC removes a Cisco HDLC header, which is address (1), control (1) and EtherType (2), or a PPP header. The
// first byte distinguishes them, because no PPP protocol number starts with Cisco's addresses (RFC 1661 section
// 2).
func stripHDLC(b []byte) ([]byte, SkipReason) {
	if len(b) < 4 {
		return nil, skipShort
	}
	if b[0] != hdlcUnicast && b[0] != hdlcBroadcast {
		return stripPPP(b)
	}

	typ := binary.BigEndian.Uint16(b[2:])
	if typ <= 1500 {
		return nil, SkipNotIP
	}
	return stripEtherType(typ, b[4:])
}

// stripPPPD removes a PPP header as pppd captures it. A direction byte replaces the address, and the control field
// is optional.
func stripPPPD(b []byte) ([]byte, SkipReason) {
	if len(b) < 2 {
		return nil, skipShort
	}
	if b[1] == hdlcControl {
		return stripPPPProtocol(b[2:])
	}
	return stripPPP(b[1:])
}

// stripPPP removes a PPP header: address (1) and control (1), which may be omitted (RFC 1661 section 6.6), and the
// protocol.
func stripPPP(b []byte) ([]byte, SkipReason) {
	if len(b) >= 2 && b[0] == hdlcAllStations && b[1] == hdlcControl {
		b = b[2:]
	}
	return stripPPPProtocol(b)
}

// stripPPPProtocol removes the PPP protocol field, which has two bytes, or one if it is compressed (RFC 1661
// section 6.5). Only its last byte is odd.
func stripPPPProtocol(b []byte) ([]byte, SkipReason) {
	if len(b) < 2 {
		return nil, skipShort
	}

	proto := uint16(b[0])
	b = b[1:]
	if proto&1 == 0 {
		proto = proto<<8 | uint16(b[0])
		b = b[1:]
	}

	switch proto {
	case 0x0021, 0x0057: // IPv4, IPv6
		return b, SkipNone
	case 0x0281, 0x0283: // MPLS
		return stripMPLS(b)
	}
	return nil, SkipNotIP
}

// stripPPPoE removes a PPPoE header (RFC 2516): version and type (1), code (1), session (2), length (2), and the
// PPP protocol. The length is ignored, because IP has its own.
func stripPPPoE(b []byte) ([]byte, SkipReason) {
	if len(b) < 8 {
		return nil, skipShort
	}
	switch {
	case b[0] != 0x11:
		return nil, SkipBadLinkLayer
	case b[1] != 0: // discovery
		return nil, SkipNotIP
	}
	return stripPPPProtocol(b[6:])
}

// stripFrameRelay removes a Frame Relay header. The address has 2 to 4 bytes, of which only the last is odd. RFC
// 2427 continues with control (1), optional padding (1) and an NLPID (1). Cisco's variant continues with an
// EtherType (2).
func stripFrameRelay(b []byte) ([]byte, SkipReason) {
	n := 0
	for n < len(b) && b[n]&1 == 0 {
		n++
	}
	addressTooShort := n == 0 && len(b) > 0
	addressTooLong := n > 3
	if addressTooShort || addressTooLong {
		return nil, SkipBadLinkLayer
	}
	if len(b) < n+4 {
		return nil, skipShort
	}

	b = b[n+1:]
	if b[0] != hdlcControl { // Cisco's variant has no control byte.
		if typ := binary.BigEndian.Uint16(b); typ > 1500 {
			return stripEtherType(typ, b[2:])
		}
		return nil, SkipNotIP
	}

	b = b[1:]
	if b[0] == 0 {
		b = b[1:]
	}
	switch b[0] {
	case 0xcc, 0x8e: // IPv4, IPv6 (RFC 2427 section 4, ISO/IEC TR 9577)
		return b[1:], SkipNone
	case 0x80:
		return stripFrameRelaySNAP(b[1:])
	}
	return nil, SkipNotIP
}

// stripFrameRelaySNAP removes a SNAP header: OUI (3) and type (2). With the OUI 00-80-c2, the type gives the kind
// of bridged frame (RFC 2427 section 4.2).
func stripFrameRelaySNAP(b []byte) ([]byte, SkipReason) {
	if len(b) < 5 {
		return nil, skipShort
	}

	typ := binary.BigEndian.Uint16(b[3:])
	switch oui := [3]byte(b); {
	case oui == [3]byte{} && typ > 1500:
		return stripEtherType(typ, b[5:])
	case oui == [3]byte{0, 0x80, 0xc2} && (typ == 1 || typ == 7): // 802.3 with and without its frame check sequence
		return stripEthernet(b[5:])
	}
	return nil, SkipNotIP
}
