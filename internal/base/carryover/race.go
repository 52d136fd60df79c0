package carryover

import (
	"net/netip"
	"time"
)

// A Race is a connection to an adopted server whose path the site has chosen. Package engine/adoption/pathrace explains
// the fields of the types in this file, and defines the numbers of the causes and kinds.
type Race struct {
	IsDirect, IsConfined, IsTentative bool
	Began, PlacedAt                   time.Duration
	// Attempt is zero unless the ledger has chosen the way.
	Attempt Attempt
	// Kind is that of the connection's traffic. While it is zero, Head has the client's bytes so far.
	Kind     uint8
	Head     []byte
	Dialogue Dialogue
}

// A Dialogue is what has been seen of a client's login.
type Dialogue struct {
	Program  uint32
	IsJudged bool
}

// A History has the results of a site's races for one server.
type History struct {
	// BypassedSince is the start of the current outage, if the direct path has been shown to work during it.
	BypassedSince, BypassedUntil time.Duration

	Cause                    uint8
	FailedAt, FailedSince    time.Duration
	ServerDownAt, AnswerTime time.Duration
	ExpectsHello             bool

	Devices []Device
	Ledger  Ledger
}

// A Device is what a site remembers about one client address.
type Device struct {
	Address netip.Addr

	Lost, Displaced                  uint8
	LostBy, Doubted                  uint32
	LostAt, DisplacedAt, DoubtedAt   time.Duration
	DirectAt, WentDirectAt, DialTime time.Duration
	IsDiverted                       bool
	Logins                           Logins
	LeftoverBegan, LeftoverAt        time.Duration
	// Uploader is the device's last connection that has ended while split mode was holding its bytes.
	Uploader     netip.AddrPort
	UploaderKind uint8
}

// Logins says whether a server turns a device away on the direct path.
type Logins struct {
	RefusalSign                          uint8
	RefusalSize                          int
	IsRefusedInTunnel                    bool
	InARow                               int
	RefusedAt, FailedDirectlyAt, MixedAt time.Duration
}
