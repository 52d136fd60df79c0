package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/aggregate"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/display"
)

// WriteStatus writes what a gateway tells about itself for a person to read, as much
// of it as the view has. Where before is not nil it is an
// earlier status of the same run, and what moved since is shown as rates.
func WriteStatus(w io.Writer, s, before *engine.Status, v *Options) {
	fmt.Fprintf(w, "sheaf is up for %s, since %s", display.Duration(s.Uptime), s.Since.Format(time.DateTime))
	if s.Device != "" {
		fmt.Fprintf(w, ", on device %s", display.Escape(s.Device))
	}
	fmt.Fprintf(w, "\n  fingerprint %s\n", display.Escape(s.Fingerprint))
	writeMonth(w, s)
	writeSaved(w, s)
	if s.Unroutable > 0 {
		fmt.Fprintf(w, "  %s came for addresses behind no peer\n", display.Count(s.Unroutable, "packet"))
	}
	if l := s.Losses; l != (engine.DeviceLosses{}) {
		fmt.Fprintf(w, "  lost at the device: %d malformed, %d unsplit, %d untaken\n", l.Malformed, l.Unsplit, l.Untaken)
	}
	if s.Joined > 0 {
		fmt.Fprintf(w, "  %s taken by the kernel several at a time\n", display.Count(s.Joined, "packet"))
	}
	if s.Stack != nil {
		writeStack(w, s.Stack)
	}
	for i := range s.TLSServers {
		writeTLSServer(w, &s.TLSServers[i])
	}
	writeKeys(w, s)
	for _, f := range s.Faults {
		fmt.Fprintf(w, "  broken on this host: %s\n", display.Escape(f))
	}
	now := s.Since.Add(s.Uptime)
	writeGuests(w, s, now, v)
	peers := ranked(v.SelectPeers(s), v.Sort, func(p *engine.PeerStatus) Portion {
		both := sumTraffic(p.Sent, p.Received)
		return Portion{Name: p.Name, Count: both.Packets, In: both.Bytes, Link: float64(both.BytesWire)}
	})
	writePeers(w, peers, now, max(v.Top, len(v.Peers)))
	if len(v.Peers) == 0 && len(peers) > fewPeers {
		var rates *interval
		if before != nil {
			rates = &interval{sumPeers(before.Peers), s.Uptime - before.Uptime}
		}
		writeAllPeers(w, peers, rates, v)
		return
	}
	for i := range peers {
		p := &peers[i]
		var rates *interval
		if before != nil {
			if j := slices.IndexFunc(before.Peers, func(o engine.PeerStatus) bool { return o.Name == p.Name }); j >= 0 {
				rates = &interval{&before.Peers[j], s.Uptime - before.Uptime}
			}
		}
		writePeer(w, p, rates, v)
	}
}

// writeStack writes what the userspace stack counted, where there is something.
func writeStack(w io.Writer, s *netstack.StackStats) {
	for _, end := range []struct {
		name string
		netstack.EndStats
	}{{"forward", s.Forward}, {"terminate", s.Terminal}} {
		if end.EndStats != (netstack.EndStats{}) {
			fmt.Fprintf(w, "  connections of [%s]: %d open, %d opened, %d refused, %d failed\n", end.name, end.Active, end.Opened, end.Refused, end.Failed)
		}
	}
	if m := s.Memory; m.Held > 0 {
		fmt.Fprintf(w, "  connections hold %s of %s; each may buffer %s a direction\n", display.Size(float64(m.Held)), display.Size(float64(m.Limit)), display.Size(float64(m.Share)))
	}
	if s.Stray+s.Dropped > 0 {
		fmt.Fprintf(w, "  lost at the stack: %d stray, %d dropped\n", s.Stray, s.Dropped)
	}
}

// writePeers writes a row for each of the first limit peers, and the rest in one.
func writePeers(w io.Writer, peers []engine.PeerStatus, now time.Time, limit int) {
	t := display.NewTable("peer", "", "for", "over", "with", "\tround trip", "\tin", "\ton the link", "\tsaved", "\t")
	row := func(p *engine.PeerStatus, cells ...string) {
		both := sumTraffic(p.Sent, p.Received)
		t.Add(append(cells, display.Size(float64(both.Bytes)), display.Size(float64(both.BytesWire)), saved(&both), display.Ratio(float64(both.Bytes), float64(both.BytesWire)))...)
	}
	for i := range peers {
		if i == limit {
			row(sumPeers(peers[i:]), OthersLabel(uint64(len(peers)-i), false), "", "", "", "", "")
			break
		}
		p := &peers[i]
		state, since, rtt := "down", "ever", "-"
		switch {
		case p.Up:
			state = "up"
		case p.Connected:
			state = "fault"
		}
		if !p.Since.IsZero() {
			since = display.Duration(now.Sub(p.Since))
		}
		if p.RTT > 0 {
			rtt = display.Milliseconds(p.RTT)
		}
		row(p, display.Escape(p.Name), state, since, cmp.Or(display.Escape(p.Carrier), "-"), cmp.Or(display.Escape(p.Remote), "-"), rtt)
	}
	t.Write(w)
}

// writePeer writes all about one peer.
func writePeer(w io.Writer, p *engine.PeerStatus, rates *interval, v *Options) {
	fmt.Fprintf(w, "\n%s: behind it %s\n", display.Escape(p.Name), cmp.Or(v.list(p.Allowed), "nothing"))
	if p.Plain {
		fmt.Fprintln(w, "  its packets go by the host's other routes, in the clear")
	}
	if at := p.Symptoms.Clones; len(at) > 0 {
		fmt.Fprintf(w, "  its key is cloned: in use at %s\n", display.Escape(strings.Join(at, " and ")))
	}
	if p.Error != "" {
		what := "is down because of"
		switch {
		case p.Up:
			what = "was down before because of"
		case p.Connected:
			what = "connected, but"
		}
		fmt.Fprintf(w, "  %s: %s\n", what, display.OneLine(PeerError(p.Name, p.Error)))
	}
	for _, r := range []struct {
		n   uint64
		why string
	}{
		{p.Refusals.Source, "sent from addresses that are not behind it"},
		{p.Refusals.Reach, "sent to addresses outside its reach"},
		{p.Refusals.Rate, "more than its rate"},
	} {
		if r.n > 0 {
			fmt.Fprintf(w, "  %s from it refused: %s\n", display.Count(r.n, "packet"), r.why)
		}
	}
	if p.Throttled > 0 {
		fmt.Fprintf(w, "  its frames waited for %.1f s in all: more than its share of the processor\n", p.Throttled.Seconds())
	}
	WriteAbout(w, p.About)
	writeGlance(w, p)
	writeMemory(w, &p.Memory)
	writeTraffic(w, p, rates)
	writeLink(w, p)
	writeLanes(w, p)
	sent := sumLanes(p)
	if sent.parts() > 0 {
		writeParts(w, p, sent)
	}
	opened := writeLanesTLS(w, p)
	writeMessages(w, p, v)
	writeDevices(w, p.Devices, v)
	if p.Sent.Frames > 0 {
		fmt.Fprintln(w)
		fmt.Fprintln(w, "  frames sent because of:", display.Counts(sent.flushes))
		fmt.Fprintln(w, "  compared with one of the same:", display.Counts(sent.hits))
	}
	if !opened {
		WriteEncrypted(w, encryptedOf(sent.events))
	}
	writeOpaque(w, sent.events)
}

// An interval is what a peer was at its beginning, and how long it took.
type interval struct {
	before *engine.PeerStatus
	length time.Duration
}

// writeTraffic writes what went in and what crossed the link, each way.
func writeTraffic(w io.Writer, p *engine.PeerStatus, rates *interval) {
	heading := []string{"", "\tpackets", "\tin", "\tframes", "\tin frames", "\ton the link", "\tsaved", "\t"}
	if rates != nil {
		heading = append(heading, "\tnow: packets", "\tin", "\ton the link", "\t")
	}
	t := display.NewTable(heading...)
	row := func(name string, now, before engine.Traffic) {
		cells := []string{name, display.Number(now.Packets), display.Size(float64(now.Bytes)), display.Number(now.Frames), display.Size(float64(now.BytesFrames)),
			display.Size(float64(now.BytesWire)), saved(&now), display.Ratio(float64(now.Bytes), float64(now.BytesWire))}
		if rates != nil {
			in, link := rates.rate(now.Bytes, before.Bytes), rates.rate(now.BytesWire, before.BytesWire)
			cells = append(cells, display.Number(uint64(rates.rate(now.Packets, before.Packets)+0.5))+"/s", display.Size(in)+"/s", display.Size(link)+"/s", display.Ratio(in, link))
		}
		t.Add(cells...)
	}
	var before engine.PeerStatus
	if rates != nil {
		before = *rates.before
	}
	row("sent", p.Sent, before.Sent)
	row("received", p.Received, before.Received)
	row("both", sumTraffic(p.Sent, p.Received), sumTraffic(before.Sent, before.Received))
	t.Write(w)
}

// rate returns by how much a counter moved in a second.
func (i *interval) rate(now, before uint64) float64 {
	if now < before || i.length <= 0 {
		return 0
	}
	return float64(now-before) / i.length.Seconds()
}

// sumTraffic adds up two ways.
func sumTraffic(a, b engine.Traffic) engine.Traffic {
	return engine.Traffic{
		Packets: a.Packets + b.Packets, Bytes: a.Bytes + b.Bytes, Frames: a.Frames + b.Frames,
		BytesFrames: a.BytesFrames + b.BytesFrames, BytesWire: a.BytesWire + b.BytesWire,
	}
}

// saved writes how many bytes did not have to cross the link, below zero where more did.
func saved(t *engine.Traffic) string {
	if t.Bytes < t.BytesWire {
		return "-" + display.Size(float64(t.BytesWire-t.Bytes))
	}
	return display.Size(float64(t.Bytes - t.BytesWire))
}

// writeLanes writes a row for each lane.
func writeLanes(w io.Writer, p *engine.PeerStatus) {
	t := display.NewTable("lane", "", "\tepochs", "\tdropped", "\tverbatim", "\tflows met", "\twaited", "\tlongest", "last epoch ended because of")
	for i := range p.Lanes {
		l := &p.Lanes[i]
		state := "down"
		if l.Up {
			state = "up"
		}
		t.Add(display.Escape(l.Class), state, display.Number(l.Epochs), display.Number(l.Dropped), display.Number(l.Verbatim), display.Number(l.Contexts),
			display.Milliseconds(l.Waited/time.Duration(max(l.Packets, 1))), display.Milliseconds(l.Longest), cmp.Or(display.OneLine(l.Ended), "-"))
	}
	t.Write(w)
}

// laneSums are what the lanes of a peer come to together.
type laneSums struct {
	where         map[string]engine.WhereTotal
	flushes, hits map[string]uint64
	events        []engine.EventStatus
}

func sumLanes(p *engine.PeerStatus) *laneSums {
	s := &laneSums{where: map[string]engine.WhereTotal{}, flushes: map[string]uint64{}, hits: map[string]uint64{}}
	for i := range p.Lanes {
		l := &p.Lanes[i]
		for part, t := range l.Where {
			all := s.where[part]
			s.where[part] = engine.WhereTotal{BytesIn: all.BytesIn + t.BytesIn, BytesOut: all.BytesOut + t.BytesOut}
		}
		for k, n := range l.Flushes {
			s.flushes[k] += n
		}
		for k, n := range l.Hits {
			s.hits[k] += n
		}
		s.events = append(s.events, l.Events...)
	}
	return s
}

// parts returns how many parts of the traffic there is something of.
func (s *laneSums) parts() int {
	n := 0
	for _, t := range s.where {
		if t != (engine.WhereTotal{}) {
			n++
		}
	}
	return n
}

// writeParts writes where the bytes sent went.
func writeParts(w io.Writer, p *engine.PeerStatus, s *laneSums) {
	t := display.NewTable("where it went", "\tsent: in", "\ton the link", "\tof all", "\t")
	row := func(name string, in uint64, out float64) {
		t.Add(name, display.Size(float64(in)), display.Size(out), fmt.Sprintf("%.0f%%", 100*out/float64(max(p.Sent.BytesWire, 1))), display.Ratio(float64(in), out))
	}
	for part := range aggregate.NumParts {
		total := s.where[part.String()]
		if total == (engine.WhereTotal{}) {
			continue
		}
		name := part.String()
		if part == aggregate.PartFrames {
			name = "frames themselves"
		}
		row(name, total.BytesIn, total.BytesOut)
	}
	if p.Sent.BytesWire > p.Sent.BytesFrames {
		row("carrier overhead", 0, float64(p.Sent.BytesWire-p.Sent.BytesFrames))
	}
	t.Write(w)
}

// PeerError returns an error about a peer without its name, with which that of each
// carrier begins.
func PeerError(peer, err string) string {
	return strings.ReplaceAll(err, fmt.Sprintf("tunnel: peer %q: ", peer), "")
}

// writeMemory writes what is held for a peer.
func writeMemory(w io.Writer, m *engine.PeerMemory) {
	if m.Received > 0 {
		fmt.Fprintf(w, "  memory: %s of %s for what it sends, %s for what it is sent\n", display.Size(float64(m.Received)), display.Size(float64(m.Budget)), display.Size(float64(m.Sent)))
	}
	if m.Ended > 0 {
		fmt.Fprintf(w, "  %s ended for want of memory\n", display.Count(m.Ended, "epoch"))
	}
}

// WriteAbout writes what a peer has told of itself, if anything.
func WriteAbout(w io.Writer, a *engine.About) {
	if a == nil {
		return
	}
	clock := "agrees to a second"
	switch by := a.ClockOffset.Abs(); {
	case a.ClockOffset > time.Second:
		clock = "is " + display.Duration(by) + " ahead"
	case a.ClockOffset < -time.Second:
		clock = "is " + display.Duration(by) + " behind"
	}
	fmt.Fprintf(w, "  it runs sheaf %s with an MTU of %d; its clock %s\n", display.Escape(a.Program), a.MTU, clock)
}
