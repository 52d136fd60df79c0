//go:build !linux

package tun

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
)

var errNoDevice = fmt.Errorf("%w for %s: [tun] requires Linux; use [[forward]] and [terminate] instead",
	ErrNoTUN, runtime.GOOS)

// An Interface is not available on this system.
type Interface struct{ linuxDevice }

// linuxDevice lists the methods that an Interface has on Linux.
type linuxDevice interface {
	Name() string
	Stats() Stats
	BatchSize() int
	Read(bufs [][]byte, sizes []int) (int, error)
	Write(packets [][]byte) error
	ReadWhole(bufs [][]byte, sizes []int, wanted func(supersegment.Packet) bool) (int, supersegment.Packet, error)
	WriteWhole(supersegment.Packet) error
	AddRoute(netip.Prefix) error
	AddNeighbour(netip.Addr) error
	AddLocalAddress(netip.Addr) error
	SetInstalled(p netip.Prefix, installed bool) error
	DelRoute(netip.Prefix) error
	Select(wanted func(netip.Prefix) bool) error
	Exempt(Exemption)
	Unexempt(Exemption)
	Covers(netip.Addr) bool
	CanSteer(server netip.Addr) error
	Steer(server netip.AddrPort, sources []netip.Prefix, allOwn bool) error
	Spare(server netip.AddrPort, clients []netip.AddrPort) error
	DialDirect(ctx context.Context, server netip.AddrPort) (net.Conn, error)
	DialDirectFor(ctx context.Context, client, server netip.AddrPort) (net.Conn, error)
	InspectDirect(client netip.Addr, server netip.AddrPort) (uplink string, isHidden bool)
	ResetDirect(DirectConn) error
	SaveDirect(server netip.AddrPort) carryover.DirectRules
	RestoreDirect(server netip.AddrPort, saved *carryover.DirectRules) error
	Block(map[netip.AddrPort][]netip.Prefix) error
	Overridden(server netip.AddrPort) ([]netip.Prefix, error)
	Unsteered() ([]netip.AddrPort, error)
	Routes() []netip.Prefix
	Fallbacks() ([]netip.Prefix, error)
	Refuse(netip.Prefix) error
	Release(netip.Prefix) error
	SetFallback(metric uint32) error
	Keep(report func(Repair))
	WatchPolicy(ctx context.Context, report func(fault string))
	Faults() ([]Fault, error)
	Restore() ([]Fault, error)
	Detach() (*os.File, error)
	HasKeptRoute(netip.Prefix) bool
	DropKeptRoutes() error
	DropKeptSteering() error
	Close() error
}

// Open fails with [ErrNoTUN].
func Open(Config) (*Interface, error) { return nil, errNoDevice }

// Looped reports false. As an interface method it would move its arguments to the heap.
func (*Interface) Looped(*ip.Header, func(netip.Addr) bool) bool { return false }

// Check fails with [ErrNoTUN].
func Check(Config, Plan) ([]error, error) { return nil, errNoDevice }

// FindDetours fails with [ErrNoTUN].
func FindDetours(string, []netip.Prefix) ([]Detour, bool, error) { return nil, false, errNoDevice }

// PutFallbacks fails with [ErrNoTUN].
func PutFallbacks(uint32, []netip.Prefix) error { return errNoDevice }

// PutBlocks does nothing on this system, where [PutFallbacks] fails.
func PutBlocks(uint32, map[netip.AddrPort][]netip.Prefix) ([]netip.AddrPort, error) { return nil, nil }

// DropFallbacks does nothing on this system.
func DropFallbacks(uint32, []netip.Prefix) ([]netip.Prefix, error) { return nil, nil }
