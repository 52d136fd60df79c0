package amqp

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid frame. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultPreamble
	faultType
	faultSize
	faultChannel
	faultTooShort
	faultTooLong
	faultString
	faultClass
	faultWeight
	faultFlags
	faultEnd
)

var faults = [...]struct{ clause, what string }{
	ok:            {"", "no fault"},
	short:         {"", "frame is truncated"},
	faultPreamble: {"4.2.2", "protocol header is not AMQP 0-9-1"},
	faultType:     {"4.2.3", "unknown frame type"},
	faultSize:     {"4.2.3", "size is implausible"},
	faultChannel:  {"4.2.3", "frame type is not allowed on this channel"},
	faultTooShort: {"4.2.3", "frame is too small for its contents"},
	faultTooLong:  {"4.2.3", "bytes are left over at the end of the frame"},
	faultString:   {"4.2.5.3", "string goes past the end of the frame"},
	faultClass:    {"4.2.6.1", "this class cannot have content"},
	faultWeight:   {"4.2.6.1", "weight is not 0"},
	faultFlags:    {"4.2.6.1", "property flags are reserved"},
	faultEnd:      {"4.2.3", "frame does not end in 0xCE"},
}

func (bad fault) err(name Name, off int) error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{
		Protocol: "amqp",
		Name:     name.String(),
		Off:      off,
		Clause:   faults[bad].clause,
		What:     faults[bad].what,
	}
}
