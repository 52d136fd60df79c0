package coap

import "sheaf/parsers"

// A Name identifies a kind of message by its code or, for an empty message, by its type.
type Name uint8

// The names.
const (
	Ack Name = iota + 1
	Rst
	Ping // an empty Confirmable message, which asks for a Reset (4.3)

	GET
	POST
	PUT
	DELETE
	FETCH // RFC 8132
	PATCH
	IPATCH
	Request // any other method

	Content
	Notification // Content with an Observe option (RFC 7641)
	Created
	Deleted
	Valid
	Changed
	Continue // RFC 7959
	Success  // any other 2.xx code
	ClientError
	NotFound
	ServerError
)

var names = [...]string{
	Ack:          "ACK",
	Rst:          "RST",
	Ping:         "PING",
	GET:          "GET",
	POST:         "POST",
	PUT:          "PUT",
	DELETE:       "DELETE",
	FETCH:        "FETCH",
	PATCH:        "PATCH",
	IPATCH:       "iPATCH",
	Request:      "REQUEST",
	Content:      "2.05 Content",
	Notification: "2.05 Notification",
	Created:      "2.01 Created",
	Deleted:      "2.02 Deleted",
	Valid:        "2.03 Valid",
	Changed:      "2.04 Changed",
	Continue:     "2.31 Continue",
	Success:      "2.xx Success",
	ClientError:  "4.xx Client Error",
	NotFound:     "4.04 Not Found",
	ServerError:  "5.xx Server Error",
}

// String returns the name.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

// codes maps each code (12.1) to its Name, or to 0 if its class is reserved.
var codes = func() (list [256]Name) {
	for code := range list {
		switch code >> 5 {
		case 0:
			list[code] = Request
		case 2:
			list[code] = Success
		case 4:
			list[code] = ClientError
		case 5:
			list[code] = ServerError
		}
	}
	list[0] = 0
	for i := range IPATCH - GET + 1 {
		list[1+i] = GET + i
	}
	for code, name := range map[uint8]Name{
		0x41: Created, 0x42: Deleted, 0x43: Valid, 0x44: Changed, 0x45: Content, 0x5f: Continue, 0x84: NotFound,
	} {
		list[code] = name
	}
	return list
}()

// These select the per-flow counter from which the codec predicts a field. Acknowledgements and resets have their
// own, because they carry the other side's message IDs.
const (
	counterID      = 0
	counterToken   = 1
	counterObserve = 2
	counterAck     = 3
)

func (n Name) class() parsers.Class {
	switch n {
	case Ack, Rst:
		return parsers.ClassAck
	case Ping:
		return parsers.ClassPing
	}
	return parsers.ClassData
}

// Protocol describes CoAP to a Registry. It does not list port 5684, because CoAP over DTLS is encrypted.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "coap",
		Ports:        []uint16{5683},
		UDP:          true,
		MessageNames: names[:],
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
