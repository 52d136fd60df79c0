package stomp

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid frame. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultCommand
	faultHeader
	faultLong
	faultLength
	faultEnd
)

var faults = [...]string{
	ok:           "no fault",
	short:        "frame is truncated",
	faultCommand: "no such command",
	faultHeader:  "invalid header line",
	faultLong:    "headers take more than 4096 bytes",
	faultLength:  "content-length is not a number within bounds",
	faultEnd:     "body is not followed by NUL",
}

func (bad fault) err(name Name, off int) error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{Protocol: "stomp", Name: name.String(), Off: off, What: faults[bad]}
}
