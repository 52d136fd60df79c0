package dialogue

import (
	"bytes"
	"errors"

	"sheaf/parsers"
	"sheaf/parsers/stomp"
)

// This file parses the login of STOMP.

// isSTOMP reports whether a greeting that is not that of NATS opens a session of STOMP.
func isSTOMP(request []byte) bool {
	return bytes.HasPrefix(request, []byte("CONNECT")) || bytes.HasPrefix(request, []byte("STOMP"))
}

// judgeSTOMP reads the server's first frame. Any answer but an ERROR counts as an acceptance.
// The text of an ERROR is the server's choice, so it does not show whether the password was wrong.
func judgeSTOMP(response []byte) reply {
	frame, _, err := stomp.Parse(bytes.TrimLeft(response, "\r\n"))
	switch {
	case errors.Is(err, parsers.ErrCut):
		return replyPending
	case err == nil && frame.Name == stomp.ERROR:
		return replyRejects
	}
	return replyAccepts
}
