//go:build !linux

package tun

import (
	"fmt"
	"net/netip"
	"runtime"
)

var errNoDevice = fmt.Errorf("%w for %s: [tun] requires Linux; use [[forward]] and [terminate] instead", ErrNoTUN, runtime.GOOS)

// An Interface is not available on this system.
type Interface struct{ linuxDevice }

// linuxDevice lists the methods that an Interface has on Linux.
type linuxDevice interface {
	Name() string
	Stats() Stats
	BatchSize() int
	Read(bufs [][]byte, sizes []int) (int, error)
	Write(packets [][]byte) error
	AddRoute(netip.Prefix) error
	ReserveRoute(netip.Prefix) error
	SetInstalled(p netip.Prefix, installed bool) error
	DelRoute(netip.Prefix) error
	Select(wanted func(netip.Prefix) bool) error
	Routes() []netip.Prefix
	SetFallback(metric uint32) error
	Keep(report func(Repair))
	Faults() ([]Fault, error)
	Restore() ([]Fault, error)
	Close() error
}

// Open fails with [ErrNoTUN].
func Open(Config) (*Interface, error) { return nil, errNoDevice }

// PutFallbacks fails with [ErrNoTUN].
func PutFallbacks(uint32, []netip.Prefix) error { return errNoDevice }

// DropFallbacks does nothing on this system.
func DropFallbacks(uint32, []netip.Prefix) ([]netip.Prefix, error) { return nil, nil }
