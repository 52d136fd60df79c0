package replay

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/aggregate"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/frameview"
)

// frameFlags names the flags of replay that decide how a file is read, or which frames it becomes.
var frameFlags = []string{
	"rate", "fields", "gaps", "client-keepalive", "keylog", "broker", "protocol",
	"config", "profile", "window", "quiet", "ack-wait", "ping-wait", "carrier", "rtt",
	"similarity", "compress", "isolate", "pad",
}

// A player replays a file in packet mode for another command, which gets the frames instead of a report.
type player struct {
	opts options
	cmd  *cobra.Command
}

// NewPlayer adds replay's flags for the input and the gateways to a command.
func NewPlayer(cmd *cobra.Command) frameview.Player {
	p := &player{cmd: cmd}
	flags := newCommand(&p.opts).Flags()
	for _, name := range frameFlags {
		cmd.Flags().AddFlag(flags.Lookup(name))
	}
	return p.play
}

// play is a [frameview.Player].
func (p *player) play(name string, v frameview.Viewer) error {
	o, cmd := &p.opts, p.cmd
	o.given = cmd.Flags().Changed
	if err := o.load(cmd.ErrOrStderr()); err != nil {
		return cli.UsageError(cmd, err)
	}
	r, err := newRunner(o, []string{name})
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	defer r.keyLogs.clear()
	r.stdin, r.stderr, r.framesOnly = cmd.InOrStdin(), cmd.ErrOrStderr(), true
	r.cfg.Split, r.cfg.Lane.Observer = nil, v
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
	r.printDoubts(res)
	if stopped != nil {
		return stopped
	}
	r.warn(res.Report)
	if res.Skipped > 0 {
		cli.PrintError(r.stderr, fmt.Errorf("%s: %s skipped: %s", display.Escape(name), display.Count(res.Skipped, "packet"), display.Reasons(res.SkipReasons)))
	}
	var total summary
	total.add(res)
	v.Finish(res.Report)
	return total.exitCode()
}
