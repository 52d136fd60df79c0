package replay

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/splittimes"
	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
)

// tolerableWindow is the longest usual window that stays below the 5 s after which common clients time out.
const tolerableWindow = 4 * time.Second

// splitWindows are the windows for which the summary shows split mode, from the shortest.
var splitWindows = []time.Duration{0, time.Second, tolerableWindow, 10 * time.Second, time.Minute}

// maxSplitPackets is the largest capture for which split mode is predicted without --split. The
// prediction takes several times as long as the replay, and busy links gain least from it.
const maxSplitPackets = 50_000

// maxSplitLargeBytes is the same limit for traffic that consists mostly of large messages.
const maxSplitLargeBytes = 128 << 10

// splitConfig returns the settings of split mode to try: the usual windows, and those of the
// gateway's [split] table if it has one.
func (o *options) splitConfig() (*replay.SplitConfig, error) {
	cfg := new(replay.SplitConfig)
	for _, w := range splitWindows {
		if w == 0 {
			w = min(o.window, splittimes.DefaultConfirmWindow) // An empty table adds no delay to the gateway's own.
		}
		cfg.Windows = append(cfg.Windows, replay.SplitWindows{Window: w, ConfirmWindow: w})
	}
	table := o.gateway.Split
	if table == nil {
		if !o.split {
			cfg.MaxPackets = maxSplitPackets
			cfg.MaxLargeBytes = maxSplitLargeBytes
		}
		return cfg, nil
	}
	var own replay.SplitWindows
	own.Window, own.ConfirmWindow = o.gateway.SplitWindows()
	if !slices.Contains(cfg.Windows, own) {
		cfg.Windows = append(cfg.Windows, own)
	}
	var err error
	cfg.Urgent = table.Urgent
	cfg.Heartbeat = table.Heartbeat.Duration
	cfg.Servers, err = config.SplitServers(table)
	return cfg, err
}

// A mode is packet mode, or split mode with one setting.
type mode struct {
	name, window, confirmWindow string
	replay.Carried
}

// modesOf returns packet mode and the settings of split mode, or nil if there are no months to compare.
func modesOf(p result) []mode {
	if !p.isTypical() || (len(p.Split) == 0 && !p.hasVerdict()) {
		return nil
	}
	modes := []mode{{"packet", "-", "-", p.Carried}}
	for _, s := range p.Split {
		modes = append(modes, mode{"split", s.Window.String(), s.ConfirmWindow.String(), s.Carried})
	}
	return modes
}

// mode returns the setting that the verdict is for. It has no bytes, because a forecast counts only months.
func (v *verdict) mode() mode {
	if !v.IsSplit {
		return mode{name: "packet", window: "-", confirmWindow: "-"}
	}
	return mode{name: "split", window: v.windows.Window.String(), confirmWindow: v.windows.ConfirmWindow.String()}
}

// minUncovered is the share of a capture from which a port is mentioned that split mode does not cover.
const minUncovered = 0.1

// modesNote returns the text below the table of modes. It may be empty.
func modesNote(res result, o *options) string {
	if res.partial != nil || res.Error != "" { // The report shows no modes.
		return ""
	}

	var longest time.Duration
	for _, s := range res.Split {
		longest = max(longest, s.ConfirmWindow)
	}
	var lines []string
	if longest >= time.Second {
		lines = append(lines, "A window delays every message, also a request at QoS 0, unless split.urgent has its topic.")
	}
	lines = append(lines, display.ConfirmWindowCaution(longest)...)
	if note := splitNote(res, o); note != "" {
		lines = append(lines, note)
	}
	return strings.Join(lines, "\n  ")
}

// splitNote explains why split mode was not predicted, or only for a part of the traffic. It may be empty.
func splitNote(p result, o *options) string {
	switch {
	case p.SplitOmitted:
		return "This capture is large, so the table of modes is shown only with --split."
	case len(p.Split) > 0:
		return portNote(p, o)
	case o.listsServers():
		return "Split mode is not predicted, because no connection goes to a server that the [split] table lists."
	}
	const note = "Split mode is not predicted, because no TCP connection goes to the port of a known protocol."
	switch port, ok := uncoveredBroker(p, o); {
	case ok && p.adopts(port.Port, o):
		return adoptedPortNote(port)
	case ok:
		return note + "\n  " + portAdvice(port)
	case p.hasVerdict() && p.Verdict.IsSplit:
		return "Only the verdict has split mode, because it adopts the server."
	}
	return note
}

// listsServers reports whether split mode covers only the servers of a [split] table.
func (o *options) listsServers() bool {
	return o.gateway.Split != nil && len(o.gateway.Split.Servers) > 0
}

// portNote names a busy broker's port that split mode does not cover, followed by the result of portAdvice. It may be
// empty.
func portNote(p result, o *options) string {
	port, ok := uncoveredBroker(p, o)
	switch {
	case !ok, o.layout == brief && o.html == "" && p.adopts(port.Port, o): // Only the tables lack that port.
		return ""
	case p.adopts(port.Port, o):
		return adoptedPortNote(port)
	}
	return fmt.Sprintf("Split mode leaves the traffic of port %d to packet mode.\n  %s", port.Port, portAdvice(port))
}

// portAdvice says how to make split mode cover a port.
func portAdvice(port replay.UnsplitPort) string {
	return fmt.Sprintf(
		"If a broker listens on port %d, add --protocol %s@%[1]d, and the same to the gateways' protocols.",
		port.Port, port.Protocol)
}

// adoptedPortNote says why the verdict has split mode on a port, although the other rows do not.
func adoptedPortNote(port replay.UnsplitPort) string {
	return fmt.Sprintf("Only the verdict has split mode on port %d, because it adopts that broker.\n"+
		"  For a route instead, add --protocol %s@%[1]d, and the same to the gateways' protocols.", port.Port, port.Protocol)
}

// hasBrokerOn reports whether the verdict has found a broker on a port.
func (r result) hasBrokerOn(port uint16) bool {
	isOnPort := func(b forecast.Broker) bool { return b.Address.Port() == port }
	return r.Verdict != nil && slices.ContainsFunc(r.Verdict.brokers, isOnPort)
}

// adopts reports whether the verdict is for the adoption of a broker on a port.
func (r result) adopts(port uint16, o *options) bool { return o.path == "" && r.hasBrokerOn(port) }

// uncoveredBroker returns the busiest port that split mode does not cover, although it carries a broker's protocol.
// Other ports get no advice, because split mode can raise the bill of their traffic.
func uncoveredBroker(p result, o *options) (replay.UnsplitPort, bool) {
	for _, port := range p.UnsplitPorts {
		isBusy := float64(port.Bytes) >= minUncovered*float64(p.BytesIn)
		mayBeHTTPS := port.Protocol == "tls" && !p.hasBrokerOn(port.Port)
		if isBusy && !mayBeHTTPS && !o.listsServers() {
			return port, true
		}
	}
	return replay.UnsplitPort{}, false
}

// writeModes writes packet mode beside split mode and the verdict, followed by the result of modesNote.
func writeModes(w io.Writer, res result, o *options) {
	p := res.Report
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	t := display.NewTable("mode", "\twindow", "\tconfirm_window", "\tlink packets",
		"\twith sheaf", "\tper message", "\tin 30 days", "\tratio", "")
	t.SetKeys(0, 1, 2)
	for _, m := range modesOf(res) {
		link := float64(m.BytesWire)
		month := "-"
		if bytes, ok := p.Monthly(link); ok {
			month = display.Size(float64(bytes))
		}
		t.Add(m.name, m.window, m.confirmWindow, display.Number(m.CarrierPackets), display.Size(link),
			display.Average(link, messages), month, display.Ratio(float64(p.BytesIn), link))
	}
	heading := fmt.Sprintf("The whole recording in each mode (%s)", o.tableSettings(p))
	if v := res.Verdict; res.hasVerdict() {
		heading += ", and the verdict " + o.settingsLabel()
		m := v.mode()
		t.Add(m.name, m.window, m.confirmWindow, "-", "-", "-",
			display.Size(float64(v.With)), ratio(v.Usage), "verdict")
	}
	if len(t.Rows) > 0 {
		writeHeaded(w, heading, t.Write)
	}
	if note := modesNote(res, o); note != "" {
		fmt.Fprintf(w, "\n  %s\n", note)
	}
}
