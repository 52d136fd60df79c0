package websocket

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid frame. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultReserved
	faultOpcode
	faultControl
	faultLength
	faultSize
	faultHTTP
	faultUpgrade
)

var faults = [...]struct{ section, what string }{
	ok:            {"", "no fault"},
	short:         {"", "message is truncated"},
	faultReserved: {"5.2", "reserved bits are set"},
	faultOpcode:   {"5.2", "opcode is reserved"},
	faultControl:  {"5.5", "control frame is fragmented or longer than 125 bytes"},
	faultLength:   {"5.2", "length is not in its shortest form"},
	faultSize:     {"5.2", "frame is implausibly large"},
	faultHTTP:     {"4.1", "HTTP header is neither a GET request nor a 101 response, or is unterminated"},
	faultUpgrade:  {"4.1", "HTTP header does not upgrade to WebSocket"},
}

func (bad fault) err() error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{Protocol: "websocket", Clause: "RFC 6455, " + faults[bad].section, What: faults[bad].what}
}
