// Package frameview connects "sheaf replay", which turns a file into frames, to "sheaf inspect", which shows them.

package replay

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers"
	"sheaf/tools/replay"
)

// A Player replays a file in packet mode, and prints replay's notes and warnings about it. It returns the Viewer's
// error if there is one, and otherwise the result that replay would have.
type Player func(file string, v Viewer) error

// A Viewer watches the frames of a Player.
type Viewer interface {
	// The Observer is shared by both ends of both lanes. Only one frame is under way at a time.
	aggregate.Observer
	// Start is called first, with the protocols that the gateways know.
	Start(*parsers.Registry)
	// Flushed is called after each frame. An error ends the replay.
	Flushed(at time.Duration, d replay.Direction, why aggregate.Reason) error
	// Finish is called last, unless Flushed has failed.
	Finish(*replay.Report)
}
