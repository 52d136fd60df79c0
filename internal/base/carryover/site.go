package carryover

import (
	"net/netip"
	"time"
)

// A Site is what a site knows about its adopted servers. Package engine/adoption/steer explains the fields, and defines
// the numbers of the phases and causes.
type Site struct {
	// Clock is the reading of the site's clock, which the next process continues. All times in a Site and in a [Race] are
	// on that clock, and zero stands for never.
	Clock   time.Duration
	Servers []Adopted
}

// An Adopted is one server that a site steers.
type Adopted struct {
	Address netip.AddrPort
	Phase   uint8
	// These fields have the plan that the host's rules follow. Sources ends with the Containers.
	TLS                 bool
	Sources, Containers []netip.Prefix
	Exempt              Exemptions
	Direct              DirectRules

	Selector    Selector
	Suspensions []Suspension
	ChangedAt   time.Duration

	// Flows has the connections that pass the gateway, whether they end in it or not.
	Flows []ClientFlow
	// LacksFlows is set if some connections have not fitted. Terminates says whether those end in the gateway.
	LacksFlows, Terminates bool
	// History is nil unless the site chooses the path for each connection.
	History *History
}

// Exemptions are the clients that keep the host's own routes to a steered server.
type Exemptions struct {
	Deferred, Bystanders []netip.AddrPort
	MovableAt            time.Duration
	HasNewSockets        bool
}

// DirectRules keep the gateway's own connections to a steered server out of the TUN interface.
type DirectRules struct {
	Spared netip.Addr
	// The index of an exit determines its source ports.
	Exits, Answers []Exit
}

// An Exit is a source address and a routing table. The zero value is unused.
type Exit struct {
	Source netip.Addr
	Table  uint32
}

// A Selector chooses one path for all connections to a server.
type Selector struct {
	IsTunnel               bool
	Cause                  uint8
	EnteredAt              time.Duration
	HoldDown, NextHoldDown time.Duration
	// HostFault and Failure explain the cause.
	HostFault, Failure string
}

// A Suspension is a period in which a subnet is not steered.
type Suspension struct {
	Source        netip.Prefix
	Until, Length time.Duration
	Why           string
}

// A ClientFlow is what a client's segments have shown about its connection.
type ClientFlow struct {
	Client                                            netip.AddrPort
	Next, Acked                                       uint32
	OpenedAt, SeenAt                                  time.Duration
	IsAnswered, IsEstablished, IsClosed, IsTerminated bool
}
