package websocket

import "bytes"

// maxUpgrade is the longest accepted HTTP header.
const maxUpgrade = 64 << 10

// An upgrade is the HTTP request or response that starts a WebSocket connection.
type upgrade struct {
	size      int    // total size in bytes, or 0 if it is incomplete
	websocket bool   // it has the field "Upgrade: websocket"
	protocols []byte // the value of Sec-WebSocket-Protocol; borrowed
}

// http checks that b starts like a GET request or a 101 response, which no valid frame does. It returns short if b
// is too short to decide.
func http(b []byte) fault {
	for _, want := range [...]string{"GET /", "HTTP/1.1 101 "} {
		switch n := min(len(b), len(want)); {
		case n == 0:
			return short
		case string(b[:n]) != want[:n]:
		case n < len(want):
			return short
		default:
			return ok
		}
	}
	return faultHTTP
}

// parseUpgrade parses an HTTP upgrade (4.1, 4.2.2) into u. If it is incomplete, parseUpgrade returns short and u
// holds the fields so far.
func parseUpgrade(b []byte, u *upgrade) fault {
	*u = upgrade{}
	if bad := http(b); bad != ok {
		return bad
	}
	at := 0
	for {
		n := bytes.IndexByte(b[at:min(len(b), maxUpgrade)], '\n')
		switch {
		case n < 0 && len(b) >= maxUpgrade:
			return faultHTTP
		case n < 0:
			return short
		}
		line := b[at : at+n]
		at += n + 1
		if len(bytes.TrimLeft(line, "\r")) == 0 {
			break
		}
		u.field(line)
	}
	u.size = at
	if !u.websocket {
		return faultUpgrade
	}
	return ok
}

// field records an Upgrade or Sec-WebSocket-Protocol header line, and ignores others.
func (u *upgrade) field(line []byte) {
	name, value, ok := bytes.Cut(line, []byte{':'})
	if !ok {
		return
	}
	value = bytes.TrimSpace(value)
	switch {
	case bytes.EqualFold(name, []byte("Upgrade")):
		u.websocket = u.websocket || bytes.EqualFold(value, []byte("websocket"))
	case bytes.EqualFold(name, []byte("Sec-WebSocket-Protocol")):
		u.protocols = value
	}
}

// hasSubprotocol reports whether one of the listed subprotocols starts with name, ignoring case.
func (u *upgrade) hasSubprotocol(name string) bool {
	for list := u.protocols; len(list) > 0; {
		token, rest, _ := bytes.Cut(list, []byte(","))
		token = bytes.TrimSpace(token)
		if len(token) >= len(name) && bytes.EqualFold(token[:len(name)], []byte(name)) {
			return true
		}
		list = rest
	}
	return false
}
