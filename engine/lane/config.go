package lane

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/lane/advice"
	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/limit"
	"sheaf/engine/observe/logins"
	"sheaf/engine/split"
	"sheaf/engine/wire"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// A Stream carries one epoch of a lane. See [tunnel.Lane] for the methods.
type Stream interface {
	io.ReadWriter
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
	Path() tunnel.Path
	PathChanged() <-chan struct{}
	CatchUp(context.Context)
	Overhead() int
	Reset(error)
	Decline(error) error
}

// A Config connects a Lane to the rest of the gateway. It must not change once
// [Lane.Run] has been called.
type Config struct {
	Peer  string // Peer is the peer's name in the log.
	Class tunnel.Class

	// Open blocks until it can return the stream for the next epoch.
	Open func(context.Context) (Stream, error)
	// Wake, if set, asks the tunnel to probe or dial the peer. It is called for each
	// packet that arrives while the lane is down.
	Wake func()
	// PeerMaySleep, if set, reports whether the peer's radio may sleep. It is called when an epoch begins.
	PeerMaySleep func() bool
	// OnFailure is called when the lane's own TCP connection goes silent or is reset. It should call
	// ReportOtherLane on the peer's other lane. Recheck is called when the peer has done that.
	OnFailure, Recheck func()
	// Queue holds the packets that wait for the encoder.
	Queue *fairqueue.Queue
	// Split, if set, offers split mode to the peer and supplies its segments.
	Split *split.Peer
	// OnSend, if set, is called with each packet that the lane takes from Queue or Split, and with the
	// hosts' packets that it stands for. The packet is borrowed for the call.
	OnSend func(now time.Duration, packet []byte, count supersegment.Count)
	// Advisor, if set, is told about each frame.
	Advisor *advice.Advisor
	// PortFinder, if set, is shown the messages of each packet.
	PortFinder *advice.PortFinder
	// Logins, if set, is shown the messages of each packet too. The lanes of one peer share it.
	Logins *logins.Table
	// Settings, if set, exchanges notes with the peer.
	Settings *settings.Link
	// Deliver receives the peer's packets, which are borrowed for the call.
	Deliver func([][]byte)
	// DeliverWhole receives the peer's super-segments on the bulk lane. They are borrowed too, and may be modified.
	DeliverWhole func(supersegment.Packet)
	// OnHello, if set, receives the peer's process instance after each handshake.
	OnHello func(instance [8]byte)
	// OnUp, if set, is called when the lane becomes able to carry packets.
	OnUp func()

	// Hello is sent at the start of each epoch. Zero limits are taken from Budget.
	Hello wire.Hello
	Self  Identity
	Codec aggregate.Config
	// Timing, if set and not empty, replaces the delays of Codec from the next frame on.
	Timing *atomic.Pointer[aggregate.Config]
	// TLS holds the connections that are decrypted for compression. It may be nil.
	TLS *seal.Table
	// OpenTLS, if set, is asked for that table before each epoch until it returns one. Run then owns TLS.
	OpenTLS func() *seal.Table
	// StreamOnly stops this end from sending thin datagrams.
	StreamOnly bool
	// Stall is the shortest time without progress that ends an epoch.
	Stall time.Duration

	// The lanes of one peer share these.
	Mismatch *Mismatch
	Meter    *limit.Meter
	Budget   *limit.Budget

	// Clock returns the time since the gateway started.
	Clock func() time.Duration
	// Suspended, if set, returns the total time for which Clock has stood still while the host was suspended.
	Suspended func() time.Duration
	Log       *slog.Logger
}
