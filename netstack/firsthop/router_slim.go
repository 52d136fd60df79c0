//go:build slim

package firsthop

import (
	"errors"
	"net/netip"

	"sheaf/netstack/link"
)

// A Router cannot be had in the slim build.
type Router struct{ wholeRouter }

// wholeRouter is what callers ask of a Router where there is one.
type wholeRouter interface {
	BatchSize() int
	Read(bufs [][]byte, sizes []int) (int, error)
	Write(packets [][]byte) error
	Plug(name string, l link.Link, cfg PortConfig) error
	Unplug(name string) error
	Ports() []PortStatus
	Name(netip.Addr) (string, bool)
	Close() error
}

// New fails with [errors.ErrUnsupported].
func New(Config) (*Router, error) { return nil, errors.ErrUnsupported }
