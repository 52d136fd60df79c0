package pcap

import (
	"errors"
	"fmt"
)

// ErrFormat is wrapped by the FileError for input that is not a capture at all.
var ErrFormat = errors.New("neither a pcap nor a pcapng capture")

// A FileError reports damage to the capture file. Nothing after the damage can be read. The records before it are
// valid and have already been returned.
type FileError struct {
	Packet int    // number of the record being read, from 1; 0 in the file header
	Offset int64  // bytes into the (uncompressed) capture where that record or block begins
	What   string // a description, which names the packet if one is involved
	Err    error  // the underlying error, or nil; io.ErrUnexpectedEOF if the file is truncated
}

// Error returns the description and the offset in the file.
func (e *FileError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("%s (at byte %d): %v", e.What, e.Offset, e.Err)
	}
	return fmt.Sprintf("%s (at byte %d)", e.What, e.Offset)
}

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// A LinkTypeError reports a capture whose link type is not supported.
type LinkTypeError struct {
	LinkType LinkType
}

// Error names the link type by number and name.
func (e *LinkTypeError) Error() string {
	return fmt.Sprintf("link type %s is not supported; the supported types are %s", e.LinkType, supportedLinkTypes())
}
