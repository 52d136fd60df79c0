package replaycmd

import (
	"fmt"
	"io"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/split/hold"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/display"
)

// splitWindows are the windows for which the summary shows split mode.
var splitWindows = []time.Duration{0, time.Second, 10 * time.Second, time.Minute}

// maxSplitPackets is the largest capture for which split mode is predicted without --split. The
// prediction takes several times as long as the replay, and busy links gain least from it.
const maxSplitPackets = 50_000

// splitConfig returns the settings of split mode to try: the usual windows, and those of the
// gateway's [split] table if it has one.
func (o *options) splitConfig() (*replay.SplitConfig, error) {
	cfg := new(replay.SplitConfig)
	for _, w := range splitWindows {
		if w == 0 {
			w = min(o.window, hold.DefaultConfirmWindow) // An empty table adds no delay to the gateway's own.
		}
		cfg.Windows = append(cfg.Windows, replay.SplitWindows{Window: w, ConfirmWindow: w})
	}
	table := o.gateway.Split
	if table == nil {
		if !o.split {
			cfg.MaxPackets = maxSplitPackets
		}
		return cfg, nil
	}
	var own replay.SplitWindows
	own.Window, own.ConfirmWindow = o.gateway.SplitWindows()
	if !slices.Contains(cfg.Windows, own) {
		cfg.Windows = append(cfg.Windows, own)
	}
	var err error
	cfg.Urgent, cfg.Heartbeat = table.Urgent, o.gateway.SplitHeartbeat()
	cfg.Servers, err = config.SplitServers(table)
	return cfg, err
}

// writeModes writes packet mode beside split mode.
func writeModes(w io.Writer, p *replay.Report) {
	if p.SplitOmitted {
		fmt.Fprintln(w, "\n  This capture is large, so split mode is predicted only with --split.")
	}
	if len(p.Split) == 0 {
		return
	}
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	t := display.NewTable("mode", "\twindow", "\tconfirm_window", "\tlink packets", "\twith sheaf", "\tper message", "\tin 30 days", "\tratio")
	row := func(mode, window, confirmWindow string, c replay.Carried) {
		month := "-"
		if bytes, ok := p.Monthly(float64(c.BytesWire)); ok {
			month = display.Size(float64(bytes))
		}
		t.Add(mode, window, confirmWindow, display.Number(c.CarrierPackets), display.Size(float64(c.BytesWire)),
			display.Average(float64(c.BytesWire), messages), month, display.Ratio(float64(p.BytesIn), float64(c.BytesWire)))
	}
	row("packet", "-", "-", p.Carried)
	for _, s := range p.Split {
		row("split", s.Window.String(), s.ConfirmWindow.String(), s.Carried)
	}
	t.Write(w)
}
