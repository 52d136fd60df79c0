//go:build !slim

package replay

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/aggregate"
	"sheaf/parsers"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// A player replays a file in packet mode, and prints replay's notes and warnings about it. It returns the viewer's
// error if there is one, and otherwise the result that replay would have.
type player func(file string, v viewer) error

// A viewer watches the frames of a player.
type viewer interface {
	// The Observer is shared by both ends of both lanes. Only one frame is under way at a time.
	aggregate.Observer
	// Start is called first, with the protocols that the gateways know.
	Start(*parsers.Registry)
	// Flushed is called after each frame. An error ends the replay.
	Flushed(at time.Duration, d replay.Direction, why aggregate.Reason) error
	// Finish is called last, unless Flushed has failed.
	Finish(*replay.Report)
}

// frameFlags names the flags of replay that decide how a file is read, or which frames it becomes.
var frameFlags = []string{
	"rate", "fields", "gaps", "client-keepalive", "keylog", "broker", "protocol",
	"config", "profile", "window", "quiet", "ack-wait", "ping-wait", "carrier", "rtt",
	"similarity", "compress", "isolate", "pad",
}

// newPlayer adds replay's flags for the input and the gateways to a command.
func newPlayer(cmd *cobra.Command) player {
	o := new(options)
	flags := newCommand(o).Flags()
	for _, name := range frameFlags {
		cmd.Flags().AddFlag(flags.Lookup(name))
	}
	return func(name string, v viewer) error { return play(cmd, o, name, v) }
}

// play replays a file in packet mode for "sheaf inspect", which gets the frames instead of a report.
func play(cmd *cobra.Command, o *options, name string, v viewer) error {
	r, err := newRunner(cmd, o, []string{name})
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	defer r.keyLogs.clear()
	r.framesOnly = true
	r.cfg.Split = nil
	r.cfg.Lane.Observer = v
	var stopped error
	r.cfg.Flushed = func(at time.Duration, d replay.Direction, why aggregate.Reason) error {
		if stopped == nil {
			stopped = v.Flushed(at, d, why)
		}
		return stopped
	}
	v.Start(r.cfg.Lane.Registry)
	res := r.replay(name)
	r.printNotes(res)
	r.printAll(res.File, "ambiguous", res.doubts) // These say why a report would have no verdict.
	if stopped != nil {
		return stopped
	}
	r.warn(res.Report)
	if res.Skipped > 0 {
		cli.PrintError(r.stderr, fmt.Errorf("%s: %s skipped: %s",
			display.Escape(name), display.Count(res.Skipped, "packet"), display.Reasons(res.SkipReasons)))
	}
	var total summary
	total.add(res)
	v.Finish(res.Report)
	return total.exitCode()
}
