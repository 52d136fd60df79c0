package replay

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/thin"
	"sheaf/internal/core/split/hold"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tools/replay/internal/splitmodel"
	"sheaf/tunnel"
)

// SplitConfig asks for a prediction of split mode. The windows are those of the clients' gateway.
// The broker's gateway has the defaults.
type SplitConfig struct {
	// Windows lists the settings to try. Each costs about as much as the replay itself.
	Windows []SplitWindows
	// Urgent and Servers are like the keys urgent and server of [split].
	Urgent  []string
	Servers []netip.AddrPort
	// Heartbeat is like the key heartbeat of [split], whose default applies if it is zero.
	Heartbeat time.Duration
	// MaxPackets, unless it is zero, abandons the prediction for a capture with more packets.
	MaxPackets int
}

// SplitWindows are the keys window and confirm_window of [split].
type SplitWindows struct {
	Window        time.Duration `json:"window_ns"`
	ConfirmWindow time.Duration `json:"confirm_window_ns"`
}

// A SplitReport is what a capture would cost in split mode with one setting.
type SplitReport struct {
	SplitWindows
	Carried
}

// splitTrials runs the capture through split mode once for each setting.
type splitTrials struct {
	cfg     SplitConfig
	capture *splitmodel.Capture
	models  []*splitmodel.Model
	links   []splitLink
	ports   []uint16
	unsplit map[uint16]uint64 // unsplit counts the TCP bytes that stay in packet mode, by server port.
	packets int
	covered bool // covered is set once a packet has been split.
	decoder parsers.Decoder
	segment parsers.Segment
}

func (r *Replay) newSplitTrials() (*splitTrials, error) {
	cfg, registry, window := *r.cfg.Split, r.registry(), r.cfg.window()
	urgent, err := hold.ParseFilters(cfg.Urgent)
	if err != nil {
		return nil, fmt.Errorf("urgent topic %w", err)
	}
	t := &splitTrials{cfg: cfg, capture: splitmodel.NewCapture(registry), ports: registry.ServerPorts(), unsplit: make(map[uint16]uint64)}
	hub := hold.NewPolicy(hold.Settings{Window: window, ConfirmWindow: min(window, hold.DefaultConfirmWindow), Burst: window}, registry)
	for _, w := range cfg.Windows {
		site := hold.NewPolicy(hold.Settings{Window: w.Window, ConfirmWindow: w.ConfirmWindow, Burst: window, Urgent: urgent}, registry)
		link := splitLink{newCarrier(&r.cfg)}
		model := splitmodel.Config{Policies: [2]*hold.Policy{site, hub}, Heartbeat: cmp.Or(cfg.Heartbeat, time.Minute), Link: link}
		model.FollowClients = cfg.Heartbeat == 0
		for i := range model.Cores {
			lane := r.cfg.Lane
			if r.cfg.Secrets != nil {
				lane.TLS = r.table(Direction(i))
			}
			codec, err := newCodec(lane, tunnel.ClassMessages)
			if err != nil {
				return nil, err
			}
			model.Cores[i] = r.cfg.core(codec, tunnel.ClassMessages)
		}
		t.models, t.links = append(t.models, splitmodel.New(model)), append(t.links, link)
	}
	return t, nil
}

// add takes a packet of the given flow, which is borrowed for the call.
func (t *splitTrials) add(at time.Duration, f *flow, packet []byte) error {
	t.packets++
	if f.key.Proto == ip.TCP && !t.covers(f) {
		t.unsplit[serverOf(f).Port()] += uint64(len(packet))
	}
	if t.abandoned() {
		t.models, t.links, t.capture = nil, nil, nil
		return nil
	}
	if f.of.class == tunnel.ClassBulk {
		return nil // carryBulk counts its frame.
	}
	from := splitmodel.End(f.dir)
	var w splitmodel.Write
	split := t.covers(f) && t.decoder.Decode(packet, &t.segment) == nil && t.segment.TransportLen > 0
	if split {
		w, split = t.capture.Add(from, &t.segment)
	}
	t.covered = t.covered || split
	return t.try(func(m *splitmodel.Model) error {
		if split {
			return m.Add(at, w)
		}
		return m.AddPacket(at, from, packet)
	})
}

// carryBulk counts a burst of the main replay's bulk lane, which split mode does not change.
func (t *splitTrials) carryBulk(d Direction, now time.Duration, b burst) error {
	err := t.try(func(m *splitmodel.Model) error { return m.Advance(now) })
	for _, l := range t.links {
		l.carry(d, now, b)
	}
	return err
}

func (t *splitTrials) abandoned() bool { return t.cfg.MaxPackets > 0 && t.packets > t.cfg.MaxPackets }

func serverOf(f *flow) netip.AddrPort {
	if f.dir == Down {
		return netip.AddrPortFrom(f.key.SrcAddr(), f.key.SrcPort)
	}
	return netip.AddrPortFrom(f.key.DstAddr(), f.key.DstPort)
}

// covers reports whether a gateway would split the connection of a flow.
func (t *splitTrials) covers(f *flow) bool {
	server := serverOf(f)
	if len(t.cfg.Servers) > 0 {
		return f.key.Proto == ip.TCP && slices.Contains(t.cfg.Servers, server)
	}
	return f.key.Proto == ip.TCP && slices.Contains(t.ports, server.Port())
}

// finish ends the trials with the capture.
func (t *splitTrials) finish(end time.Duration) error {
	err := t.try(func(m *splitmodel.Model) error { return m.Finish(end) })
	for _, l := range t.links {
		l.advance(end + l.AckDelay)
	}
	return err
}

func (t *splitTrials) try(step func(*splitmodel.Model) error) error {
	for i, m := range t.models {
		if err := step(m); err != nil {
			return fmt.Errorf("in split mode with a window of %v: %w", t.cfg.Windows[i].Window, err)
		}
	}
	return nil
}

// report adds the results to p, unless split mode would cover nothing.
func (t *splitTrials) report(p *Report) {
	for _, port := range slices.Sorted(maps.Keys(t.unsplit)) {
		if bytes := t.unsplit[port]; bytes > p.Unsplit.Bytes {
			p.Unsplit = OddPort{Proto: ip.TCP, Port: port, Bytes: bytes}
		}
	}
	p.SplitOmitted = t.covered && t.abandoned()
	if !t.covered {
		return
	}
	for i, l := range t.links {
		result := SplitReport{t.cfg.Windows[i], l.ways[Up]}
		result.add(&l.ways[Down])
		p.Split = append(p.Split, result)
	}
}

// A splitLink is a carrier as a [splitmodel.Link].
type splitLink struct{ *carrier }

func (l splitLink) Carry(from splitmodel.End, now time.Duration, out *thin.Output, isReport bool) {
	l.carry(Direction(from), now, burst{Output: out, isReport: isReport})
}
