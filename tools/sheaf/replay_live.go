package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"
	"time"

	"sheaf/engine/keylog"
	"sheaf/engine/wire"
	"sheaf/pcap"
	"sheaf/tools/replay"
)

// liveFlows bounds the flows of a direction that are remembered: a replay may run for weeks, and
// --html has sixteen gateways.
const liveFlows = 1 << 14

// listen replays what passes an interface until the program is interrupted.
func (r *replayRun) listen(name string) (*replay.Report, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second ^C does not wait for the report
	in, err := pcap.Listen(ctx, name)
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; it takes CAP_NET_RAW: try sudo", err)
	}
	if err != nil {
		return nil, err
	}
	defer in.Close()
	secrets := keylog.NewStore(0)
	defer secrets.Close()
	for _, path := range r.opts.keyLogs { // the secrets that matter are yet to be written
		if fault := secrets.Follow(keylog.FileConfig{Path: path}).Status().Fault; fault != nil {
			return nil, fmt.Errorf("--keylog %s: %w", printable(path), fault)
		}
	}
	cfg := r.cfg
	cfg.Secrets, cfg.MaxFlows, cfg.Progress = secrets, 2*liveFlows, func() { in.Idle() }
	cfg.Lane.Limits = wire.DefaultLimits
	cfg.Lane.Limits.Flows = liveFlows
	replayed, err := replay.New(cfg)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(r.stderr, "listening on %s, carrying nothing; ^C ends it with the report\n", printable(name))
	line := newTally(r.stderr)
	defer line.end()
	in.Idle = func() {
		if line.due() {
			line.show(replayed.Total(), in.Stats().Dropped)
		}
	}
	_, _, err = replayed.Run(in)
	report := replayed.Report(name, err)
	report.Secrets, report.Live = secretsOf(secrets), new(in.Stats())
	return report, nil
}

// A tally shows what has been counted so far: on a terminal in one line that changes, elsewhere
// in a line a minute.
type tally struct {
	*screen
	begun, shown time.Time
}

func newTally(w io.Writer) *tally { return &tally{newScreen(w), time.Now(), time.Now()} }

func (t *tally) due() bool {
	return time.Since(t.shown) >= time.Minute || t.fd >= 0 && time.Since(t.shown) >= time.Second/2
}

func (t *tally) show(c replay.Counts, dropped uint64) {
	t.shown = time.Now()
	line := lasting(t.shown.Sub(t.begun)) + ": " + count(c.Packets, "packet")
	if dropped > 0 {
		line += ", " + number(dropped) + " dropped"
	}
	if in, link := float64(c.BytesIn), float64(c.BytesWire); link > 0 {
		line += fmt.Sprintf(", %s in, %s on the link, %s", size(in), size(link), ratio(in, link))
	}
	if t.fd < 0 {
		fmt.Fprintln(t.w, line)
		return
	}
	const noWrap, wrap = "\x1b[?7l", "\x1b[?7h"
	t.end()
	fmt.Fprint(t.w, noWrap, line, wrap)
}

// end takes a terminal's line away.
func (t *tally) end() {
	if t.fd >= 0 {
		fmt.Fprint(t.w, "\r\x1b[K")
	}
}

// dropped returns a line on the packets that a replay of an interface has missed, or nothing.
func dropped(p *replay.Report) string {
	if p.Live == nil || p.Live.Dropped == 0 {
		return ""
	}
	return fmt.Sprintf("the kernel dropped %s of %s, which came too fast and are in no figure; capture to a file with tcpdump, and replay that",
		number(p.Live.Dropped), count(p.Live.Dropped+p.Packets, "packet"))
}
