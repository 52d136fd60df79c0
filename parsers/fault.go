package parsers

import (
	"errors"
	"fmt"
)

var (
	// ErrCut means that the input ends before the message does.
	ErrCut = errors.New("message is truncated")
	// ErrMalformed is wrapped by every Error.
	ErrMalformed = errors.New("malformed message")
)

// An Error describes why received bytes are not a valid message of a protocol.
type Error struct {
	Protocol string
	Name     string // the message type, or "" if unknown
	Off      int    // the approximate offset of the error in the message
	Clause   string // the violated clause of the specification, or ""
	What     string
}

func (e *Error) Error() string {
	name := e.Name
	clause := ""
	if name == "" {
		name = "message"
	}
	if e.Clause != "" {
		clause = " (" + e.Clause + ")"
	}
	return fmt.Sprintf("%s: malformed %s: %s, at byte %d%s", e.Protocol, name, e.What, e.Off, clause)
}

// Unwrap returns ErrMalformed.
func (e *Error) Unwrap() error { return ErrMalformed }
