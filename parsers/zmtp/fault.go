package zmtp

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid message. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultFlags
	faultSize
	faultSignature
	faultVersion
	faultCommand
)

var faults = [...]struct{ section, what string }{
	ok:             {"", "no fault"},
	short:          {"", "message is truncated"},
	faultFlags:     {"Framing", "flags are reserved, or a command has more frames"},
	faultSize:      {"Framing", "frame is implausibly large"},
	faultSignature: {"Greeting", "invalid end of signature"},
	faultVersion:   {"Version Negotiation", "version is not 3"},
	faultCommand:   {"Commands", "command name is missing or invalid"},
}

func (bad fault) err(off int) error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{Protocol: "zmtp", Off: off, Clause: "RFC 37, " + faults[bad].section, What: faults[bad].what}
}
