package resp

import "bytes"

// line reads an inline command: a line of words that are separated by blanks and may be quoted. The carriage
// return is optional.
func (hdr *header) line(b []byte, from side) fault {
	hdr.inline = true
	hdr.side = client
	if from == server {
		return faultType
	}
	if b[0] == '\r' || b[0] == '\n' {
		hdr.name = Empty
		hdr.side = from
		switch {
		case b[0] == '\n':
		case len(b) == 1:
			return short
		case b[1] != '\n':
			return faultLine
		}
		return ok
	}
	n := 0
	for n < len(b) && n <= maxCommand && b[n] > ' ' {
		n++
	}
	switch word := b[:n]; {
	case n > maxCommand || !nameable(word):
		return faultCommand
	case n == len(b):
		return short
	case b[n] != ' ' && b[n] != '\t' && b[n] != '\r' && b[n] != '\n':
		return faultCommand
	default:
		hdr.name = command(word)
	}
	if hdr.name == 0 {
		if from != client {
			return faultCommand
		}
		// The word is no topic, because the resent tail of any command looks the same, and may be a password.
		hdr.name = COMMAND
		return ok
	}
	hdr.body = n
	if hdr.name.ofConnection() {
		return ok
	}
	hdr.topicLen = n // By default the topic is the command name, at offset 0.
	switch hdr.name {
	case COMMAND, XREAD, XREADGROUP:
		return ok
	}
	return hdr.word(b, n)
}

// word makes the next word of an inline command the topic.
func (hdr *header) word(b []byte, at int) fault {
	b = b[:min(len(b), maxHeader)]
	for at < len(b) && (b[at] == ' ' || b[at] == '\t') {
		at++
	}
	end := bytes.IndexAny(b[at:], " \t\r\n")
	if at < len(b) && (b[at] == '"' || b[at] == '\'') {
		quote := b[at]
		at++
		end = bytes.IndexAny(b[at:], string(quote)+"\n")
	}
	switch {
	case end < 0 && len(b) >= maxHeader:
		return ok
	case end < 0:
		return short
	case end > 0:
		hdr.topic = at
		hdr.topicLen = end
		hdr.body = at + end
	}
	return ok
}
