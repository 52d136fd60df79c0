package amqp10

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid frame. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultPreamble
	faultSize
	faultOffset
	faultType
	faultEmpty
	faultTooShort
	faultTooLong
	faultDescriptor
	faultConstructor
	faultList
	faultFields
	faultField
)

var faults = [...]struct{ clause, what string }{
	ok:               {"", "no fault"},
	short:            {"", "frame is truncated"},
	faultPreamble:    {"2.2", "protocol header is not AMQP 1.0"},
	faultSize:        {"2.3.1", "size is implausible"},
	faultOffset:      {"2.3.1", "data offset is inside the header or past the frame"},
	faultType:        {"2.3.1", "unknown frame type"},
	faultEmpty:       {"5.3.1", "SASL frame is empty"},
	faultTooShort:    {"1.2", "value is truncated by its container"},
	faultTooLong:     {"1.2", "value extends past its container"},
	faultDescriptor:  {"1.2.2", "invalid descriptor"},
	faultConstructor: {"1.2.1", "unknown constructor"},
	faultList:        {"1.4", "fields are not a list"},
	faultFields:      {"2.7", "too few or too many fields"},
	faultField:       {"2.7", "field has the wrong type"},
}

func (bad fault) err(name Name, off int) error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{
		Protocol: "amqp10",
		Name:     name.String(),
		Off:      off,
		Clause:   faults[bad].clause,
		What:     faults[bad].what,
	}
}
