package topicfilter

import (
	"bytes"
	"encoding/hex"
	"strings"

	"sheaf/parsers"
)

// STOMP and AMQP 1.0 leave the meaning of a name to the broker. A gateway does not know the broker, so this file tries
// each broker's reading beside the name as it was sent. One reading too many only sends a message early.

// matchDestination also tries a destination of STOMP without its escapes. Version 1.0 has none.
func matchDestination(f *Filter, destination []byte) bool {
	if matchAddress(f, destination) {
		return true
	}
	if bytes.IndexByte(destination, '\\') < 0 {
		return false
	}
	var buf [parsers.MaxKeyEvent]byte
	return matchAddress(f, appendUnescaped(buf[:0], destination))
}

// matchAddress tries an address as it was sent, its parts, and the address as RabbitMQ decodes it.
func matchAddress(f *Filter, address []byte) bool {
	if matchName(f, address) || matchParts(f, address) {
		return true
	}
	if bytes.IndexByte(address, '%') < 0 {
		return false
	}
	var buf [parsers.MaxKeyEvent]byte
	return matchName(f, appendPercentDecoded(buf[:0], address))
}

// matchParts tries each name in ActiveMQ's list "a, b", without its padding, and both names
// in Artemis's "address::queue".
func matchParts(f *Filter, address []byte) bool {
	for rest := address; len(rest) > 0; {
		var item []byte
		item, rest, _ = bytes.Cut(rest, []byte(","))
		name, queue, hasQueue := bytes.Cut(bytes.TrimSpace(item), []byte("::"))
		isPart := len(name) < len(address)
		if (isPart && matchName(f, name)) || (hasQueue && matchName(f, queue)) {
			return true
		}
	}
	return false
}

// matchName is like matchPath, but "alarm.>" also selects "alarm", as it does in ActiveMQ.
func matchName(f *Filter, name []byte) bool {
	parent, hasParent := f.parent()
	return matchPath(f, name) || (hasParent && matchPath(&parent, name))
}

// appendUnescaped appends the decoded value of a header (STOMP 1.2, "Value Encoding"). It keeps an undefined escape.
func appendUnescaped(dst, value []byte) []byte {
	const (
		escapes  = `rnc\`
		meanings = "\r\n:\\"
	)
	for i := 0; i < len(value); i++ {
		c := value[i]
		if c == '\\' && i+1 < len(value) {
			if k := strings.IndexByte(escapes, value[i+1]); k >= 0 {
				c = meanings[k]
				i++
			}
		}
		dst = append(dst, c)
	}
	return dst
}

// appendPercentDecoded appends a decoded address (RFC 3986 section 2.1). It keeps a percent sign that encodes nothing.
func appendPercentDecoded(dst, address []byte) []byte {
	for i := 0; i < len(address); i++ {
		c := address[i]
		if c == '%' && i+2 < len(address) {
			var decoded [1]byte
			if _, err := hex.Decode(decoded[:], address[i+1:i+3]); err == nil {
				c = decoded[0]
				i += 2
			}
		}
		dst = append(dst, c)
	}
	return dst
}
