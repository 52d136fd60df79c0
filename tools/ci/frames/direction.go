package main

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A direction says which end of a lane sends a packet.
type direction int

const (
	up   direction = iota // Up is towards the broker.
	down                  // Down is towards the clients.
)

// directions assigns a direction to each flow, and the opposite one to its
// reverse. It shares no code with the gateway or sheaf replay, so that changes
// to their rules do not affect the output.
type directions struct {
	broker map[uint16]bool // broker is the set of known server ports.
	known  map[ends]direction
}

// ends are the addresses and ports of a flow.
type ends [2]struct {
	address string
	port    uint16
}

func newDirections(reg *parsers.Registry) *directions {
	w := &directions{broker: make(map[uint16]bool), known: make(map[ends]direction)}
	for _, port := range reg.ServerPorts() {
		w.broker[port] = true
	}
	return w
}

// of returns a packet's direction. The broker is the end with a known server
// port. If that does not decide, it is the receiver of an initial SYN, or else
// the end with the lower port.
func (w *directions) of(packet []byte) direction {
	e, syn := parse(packet)
	if d, ok := w.known[e]; ok {
		return d
	}
	reverse := ends{e[1], e[0]}
	d := up
	switch to, from := w.broker[e[1].port], w.broker[e[0].port]; {
	case from != to && from, !syn && from == to && e[0].port < e[1].port:
		d = down
	}
	w.known[reverse] = 1 - d
	w.known[e] = d
	return d
}

// parse returns a packet's endpoints and whether it opens a TCP connection. The
// ports are zero for fragments and for protocols other than TCP and UDP.
func parse(p []byte) (e ends, syn bool) {
	const (
		protoTCP = 6
		protoUDP = 17
		flagsSYN = 0x12
	)
	at := 0
	proto := byte(0)
	switch {
	case len(p) >= 40 && p[0]>>4 == 6:
		e[0].address = string(p[8:24])
		e[1].address = string(p[24:40])
		at = 40
		proto = p[6]
	case len(p) >= 20 && p[0]>>4 == 4:
		e[0].address = string(p[12:16])
		e[1].address = string(p[16:20])
		if binary.BigEndian.Uint16(p[6:])&0x3fff == 0 {
			at = int(p[0]&15) * 4
			proto = p[9]
		}
	}
	if (proto != protoTCP && proto != protoUDP) || len(p) < at+14 {
		return e, false
	}
	e[0].port = binary.BigEndian.Uint16(p[at:])
	e[1].port = binary.BigEndian.Uint16(p[at+2:])
	return e, proto == protoTCP && p[at+13]&flagsSYN == 2
}
