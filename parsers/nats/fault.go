package nats

import "sheaf/parsers"

// A fault is the reason why bytes are not a valid message. It is an integer, so that the data path allocates no
// errors.
type fault uint8

const (
	ok    fault = iota
	short       // more bytes are needed
	faultVerb
	faultLine
	faultLong
	faultFields
	faultSubject
	faultNumber
	faultSize
	faultHeaders
	faultEnd
)

var faults = [...]string{
	ok:           "no fault",
	short:        "message is truncated",
	faultVerb:    "no such operation",
	faultLine:    "invalid characters in a control line",
	faultLong:    "control line is longer than 1024 bytes",
	faultFields:  "wrong number of fields for this operation",
	faultSubject: "subject is not printable",
	faultNumber:  "not a decimal number",
	faultSize:    "payload is larger than 64 MiB",
	faultHeaders: "headers are larger than the payload, or do not begin with NATS/",
	faultEnd:     "payload does not end with CR LF",
}

func (bad fault) err(name Name, off int) error {
	if bad == short {
		return parsers.ErrCut
	}
	return &parsers.Error{Protocol: "nats", Name: name.String(), Off: off, What: faults[bad]}
}
