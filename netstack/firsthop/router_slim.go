//go:build slim

package firsthop

import (
	"errors"
	"net/netip"

	"sheaf/netstack/link"
)

// Router is a placeholder, because the slim build does not support virtual machines.
type Router struct{ routerMethods }

// routerMethods gives the placeholder the methods of the real Router, so that callers compile.
type routerMethods interface {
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
