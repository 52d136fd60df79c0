//go:build !linux

package netstack

import (
	"fmt"
	"net/netip"
	"runtime"
)

var errNoDevice = fmt.Errorf("%w for %s: [tun] takes Linux; use [[forward]] and [terminate], which need no device", ErrNoTUN, runtime.GOOS)

// A TUN cannot be had on this system.
type TUN struct{ linuxDevice }

// linuxDevice is what callers ask of a TUN where there is one.
type linuxDevice interface {
	Name() string
	Stats() TUNStats
	BatchSize() int
	Read(bufs [][]byte, sizes []int) (int, error)
	Write(packets [][]byte) error
	AddRoute(netip.Prefix) error
	DelRoute(netip.Prefix) error
	Select(wanted func(netip.Prefix) bool) error
	Routes() []netip.Prefix
	SetFallback(metric uint32) error
	Keep(report func(Repair))
	Faults() ([]Fault, error)
	Restore() ([]Fault, error)
	Close() error
}

// OpenTUN fails with [ErrNoTUN].
func OpenTUN(TUNConfig) (*TUN, error) { return nil, errNoDevice }

// PutFallbacks fails with [ErrNoTUN].
func PutFallbacks(uint32, []netip.Prefix) error { return errNoDevice }

// DropFallbacks finds none.
func DropFallbacks(uint32, []netip.Prefix) ([]netip.Prefix, error) { return nil, nil }
