package mqttpacket

import "encoding/binary"

// These are flags of a CONNECT (section 3.1.2.3).
const (
	FlagClean      = 0x02
	FlagWillQoS1   = 0x08
	FlagWillRetain = 0x20
	FlagWill       = 0x04 | FlagWillQoS1 | FlagWillRetain
	FlagPassword   = 0x40
	FlagUser       = 0x80
)

// A Connect is the body of a CONNECT (section 3.1). Its slices are borrowed.
type Connect struct {
	// Protocol holds the protocol's name with its length. A bridge of mosquitto may set the top bit of Level.
	Protocol     []byte
	Level, Flags uint8
	Keepalive    uint16
	Properties   Properties
	ClientID     string
	// Rest holds the will, the user name and the password.
	Rest []byte
}

// ParseConnect parses the body of a CONNECT.
func ParseConnect(body []byte) (c Connect, err error) {
	n := stringLen(body)
	if n == 0 || len(body) < n+4 {
		return c, ErrMalformed
	}
	c = Connect{Protocol: body[:n], Level: body[n], Flags: body[n+1], Keepalive: binary.BigEndian.Uint16(body[n+2:])}
	body = body[n+4:]
	if c.Level == Level5 {
		if c.Properties, n, err = ParseProperties(body); err != nil {
			return Connect{}, err
		}
		body = body[n:]
	}
	n = stringLen(body)
	if n == 0 {
		return Connect{}, ErrMalformed
	}
	c.ClientID = string(body[2:n])
	c.Rest = body[n:]
	return c, nil
}

// AppendConnect appends a whole CONNECT to dst. Without a protocol name, it uses that of MQTT 3.1.1 and 5.0.
func AppendConnect(dst []byte, c Connect) []byte {
	body := AppendString(nil, "MQTT")
	if c.Protocol != nil {
		body = append(body[:0], c.Protocol...)
	}
	body = binary.BigEndian.AppendUint16(append(body, c.Level, c.Flags), c.Keepalive)
	if c.Level == Level5 {
		body = AppendProperties(body, c.Properties)
	}
	body = append(AppendString(body, c.ClientID), c.Rest...)
	return Append(dst, CONNECT, 0, body...)
}

// stringLen returns the length of the string that b begins with, including its prefix, or 0 if b lacks a part of it.
func stringLen(b []byte) int {
	if len(b) < 2 {
		return 0
	}
	n := 2 + int(binary.BigEndian.Uint16(b))
	if n > len(b) {
		return 0
	}
	return n
}
