package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"sheaf/engine/keylog"
	"sheaf/engine/wire"
	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// liveFlows limits the flows tracked per direction. A live replay may run for weeks, and --html
// runs sixteen gateways.
const liveFlows = 1 << 14

// listen replays what passes an interface until the program is interrupted.
func (r *runner) listen(name string) (result, error) {
	ctx, stop := cli.Interruptible(context.Background())
	defer stop()
	context.AfterFunc(ctx, stop) // A second Ctrl-C exits without a report.
	in, err := pcap.Listen(ctx, name)
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; capturing requires CAP_NET_RAW: try sudo", err)
	}
	if err != nil {
		return result{}, err
	}
	defer in.Close()
	secrets := keylog.NewStore(0)
	defer secrets.Close()
	for _, path := range r.opts.keyLogs { // The keys of new connections have not been written yet.
		if fault := secrets.Follow(keylog.FileConfig{Path: path}).Status().Fault; fault != nil {
			return result{}, fmt.Errorf("--keylog %s: %w", display.Escape(path), fault)
		}
	}
	cfg := r.cfg
	cfg.Secrets = secrets
	cfg.MaxFlows = 2 * liveFlows
	cfg.Progress = func() { in.Idle() }
	cfg.Lane.Limits = wire.DefaultLimits
	cfg.Lane.Limits.Flows = liveFlows
	bar := newProgress(r.stderr, name)
	defer bar.end()
	month, err := r.startForecast(&cfg, nil, bar)
	if err != nil {
		return result{}, err
	}
	defer month.Close()
	replayed, err := replay.New(cfg)
	if err != nil {
		return result{}, err
	}
	fmt.Fprintf(r.stderr, "listening on %s; press Ctrl-C to stop and print the report\n", display.Escape(name))
	line := newLiveCounter(r.stderr)
	defer line.ClearLine()
	in.Idle = func() {
		if line.due() {
			line.show(replayed.Total(), in.Stats().Dropped)
		}
	}
	_, _, err = replayed.Run(in)
	report := replayed.Report(name, err)
	report.Secrets = secretsOf(secrets)
	report.Live = new(in.Stats())
	line.ClearLine()
	return r.conclude(result{Report: report}, month, bar)
}

// A liveCounter shows running totals. It updates one line on a terminal, and otherwise prints a
// line per minute.
type liveCounter struct {
	*display.Screen
	begun, shown time.Time
}

func newLiveCounter(w io.Writer) *liveCounter {
	return &liveCounter{display.NewScreen(w), time.Now(), time.Now()}
}

func (t *liveCounter) due() bool {
	return time.Since(t.shown) >= time.Minute || (t.IsTerminal() && time.Since(t.shown) >= time.Second/2)
}

func (t *liveCounter) show(c replay.Counts, dropped uint64) {
	t.shown = time.Now()
	line := display.Duration(t.shown.Sub(t.begun)) + ": " + display.Count(c.Packets, "packet")
	if dropped > 0 {
		line += ", " + display.Number(dropped) + " dropped"
	}
	if in, link := float64(c.BytesIn), float64(c.BytesWire); link > 0 {
		line += fmt.Sprintf(", %s without sheaf, %s with sheaf, %s",
			display.Size(in), display.Size(link), display.Ratio(in, link))
	}
	t.SetLine(line)
}

// dropWarning describes the packets that a live capture missed. It returns "" if there were none.
func dropWarning(p *replay.Report) string {
	if p.Live == nil || p.Live.Dropped == 0 {
		return ""
	}
	return fmt.Sprintf("the kernel dropped %s of %s because they arrived too fast, and they are not counted; "+
		"capture to a file with tcpdump and replay that",
		display.Number(p.Live.Dropped), display.Count(p.Live.Dropped+p.Packets, "packet"))
}
