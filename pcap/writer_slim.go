//go:build slim

package pcap

import (
	"errors"
	"io"
	"time"
)

var errSlim = errors.New("the slim build cannot write captures; use the full build")

// A Writer is a placeholder, because the slim build cannot write captures.
type Writer struct{}

// NewWriter fails.
func NewWriter(io.Writer) (*Writer, error) { return nil, errSlim }

// Write fails.
func (*Writer) Write(time.Time, []byte) error { return errSlim }

// An NgWriter is a placeholder, like [Writer].
type NgWriter struct{ Writer }

// NewNgWriter fails.
func NewNgWriter(io.Writer) (*NgWriter, error) { return nil, errSlim }

// KeyLog fails.
func (*NgWriter) KeyLog([]byte) error { return errSlim }

// Flush fails.
func (*NgWriter) Flush() error { return errSlim }
