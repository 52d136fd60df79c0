package lane

import (
	"sheaf/engine/aggregate"
	"sheaf/engine/status"
)

// Totals are counters summed over epochs.
type Totals struct {
	Waits    uint64 // Waits counts the packets and writes in Sent.Waited.
	Sent     aggregate.Stats
	Received Received
	Link     LinkUsage
}

// Received counts what a lane has decoded.
type Received struct {
	Packets     uint64
	Bytes       uint64 // Bytes is the size of the packets.
	Frames      uint64
	BytesFrames uint64 // BytesFrames excludes the transport's overhead.
}

// LinkUsage breaks down the bytes that all look the same to the transport.
type LinkUsage struct {
	Bytes     [2]FrameBytes // Bytes is indexed by tunnel.Direction.
	Datagrams status.Datagrams
	// Crossings and LostCrossings are the counters of thin.Stats that estimate the link's loss.
	Crossings, LostCrossings uint64
	// Streamed counts the frames that were first sent on the stream.
	Streamed uint64
}

// FrameBytes counts the frames of one direction by purpose.
type FrameBytes struct {
	Frames   uint64 // Frames counts those that carry packets.
	Reports  uint64 // Reports counts those without packets, including transport overhead.
	Repeated uint64 // Repeated counts those sent again after a datagram.
}

// Add adds o to u.
func (u *LinkUsage) Add(o LinkUsage) {
	for d, b := range o.Bytes {
		u.Bytes[d].Frames += b.Frames
		u.Bytes[d].Reports += b.Reports
		u.Bytes[d].Repeated += b.Repeated
	}
	u.Datagrams.Sent += o.Datagrams.Sent
	u.Datagrams.Repeated += o.Datagrams.Repeated
	u.Datagrams.Losses += o.Datagrams.Losses
	u.Crossings += o.Crossings
	u.LostCrossings += o.LostCrossings
	u.Streamed += o.Streamed
}

// Add adds o to t.
func (t *Totals) Add(o *Totals) {
	t.Link.Add(o.Link)
	t.Sent.Accumulate(&o.Sent)
	t.Waits += o.Waits
	t.Received.Packets += o.Received.Packets
	t.Received.Bytes += o.Received.Bytes
	t.Received.Frames += o.Received.Frames
	t.Received.BytesFrames += o.Received.BytesFrames
}
