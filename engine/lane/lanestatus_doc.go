// Package lanestatus counts what a lane does, and turns the counters into status.
//
// The running lane reports each frame to the [FrameCounter] of its epoch, and each epoch to its [Health]. A
// [Snapshot] describes one lane, and a [Sum] adds up many. Apart from its health, nothing here affects
// what a lane does.
//
//	frames -> FrameCounter -> Totals --.
//	               '-> Counters +--> Source -> Snapshot or Sum
//	epochs -----------> Health -'

package lane
