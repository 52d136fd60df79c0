package reply

import (
	"bytes"

	"sheaf/parsers/stomp"
)

// isSTOMP reports whether a client begins with one of the two commands that open a session.
func isSTOMP(request []byte) bool {
	line, _, isComplete := bytes.Cut(request, []byte("\n"))
	command := string(bytes.TrimSuffix(line, []byte("\r")))
	return isComplete && (command == "CONNECT" || command == "STOMP")
}

// nextSTOMP reads the server's first frame. Any frame but an ERROR is an acceptance.
// The text of an ERROR is the server's choice, so it does not show whether the password was wrong.
func nextSTOMP(b []byte) Reply {
	frame, _, err := stomp.Parse(bytes.TrimLeft(b, "\r\n"))
	switch {
	case err != nil:
		return unparsed(err)
	case frame.Name == stomp.ERROR:
		return Reply{Rejects, Reason{Protocol: STOMP}}
	}
	return Reply{Kind: Accepts}
}
