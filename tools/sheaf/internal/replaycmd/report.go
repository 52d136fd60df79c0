package replaycmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/view"
)

// writeReport writes a report for a person to read, with at most so many rows of
// events. w keeps its errors.
func writeReport(w io.Writer, p *replay.Report, events int) {
	writeVerdict(w, p)
	if p.Packets == p.Skipped {
		return
	}
	writeDirections(w, p)
	writeBill(w, p.Bill)
	writeBreakdown(w, p)
	up, down := p.Directions.Up.TLS, p.Directions.Down.TLS
	view.WriteTLS(w, down.Suites, view.TLSRow{Name: "up", TLSReport: up}, view.TLSRow{Name: "down", TLSReport: down}) // both ends see all hellos
	writeKinds(w, p)
	writeTopics(w, p, events)
	writeReplayedGuests(w, p, events)
	if len(p.Compare) > 0 {
		writeAlternatives(w, p)
	}
	fmt.Fprintln(w)
	if p.BytesAcks+p.BytesKeepalives > 0 {
		fmt.Fprintf(w, "  the gateways' own: %s of acknowledgements, %s of keepalives\n", display.Size(float64(p.BytesAcks)), display.Size(float64(p.BytesKeepalives)))
	}
	if p.Resent > 0 {
		fmt.Fprintf(w, "  hosts would send about %s again for waiting, which count as overhead\n", display.Count(p.Resent, "segment"))
	}
	fmt.Fprintln(w, "  frames sent because of:", display.Counts(p.FlushReasons))
	fmt.Fprintln(w, "  compared with one of the same:", display.Counts(p.Similarity))
	if replayed := p.Packets - p.Skipped; replayed < timedPackets {
		fmt.Fprintf(w, "  time a packet: too short to tell, %s\n", display.Count(replayed, "packet"))
	} else {
		fmt.Fprintf(w, "  time a packet: %.1f µs to merge, %.1f µs to expand\n", p.EncodeNs/1000, p.DecodeNs/1000)
	}
	writeHints(w, p)
}

// timedPackets is how many packets it takes for the time of one to be told: the first
// ones pay for tables and buffers, about as much together as a thousand later ones.
const timedPackets = 2000

// writeVerdict writes whether all packets came out identical.
func writeVerdict(w io.Writer, p *replay.Report) {
	replayed := p.Directions.Up.Packets + p.Directions.Down.Packets
	fmt.Fprintf(w, "%s: %s in %.1f s\n", display.Escape(p.File), display.Count(p.Packets, "packet"), p.Seconds)
	switch {
	case replayed == 0:
		fmt.Fprintln(w, "  nothing to replay")
	case p.Exact() && p.Error != "":
		fmt.Fprintf(w, "  broken off after %s of %s, which came out identical\n", display.Number(p.Identical), display.Number(replayed))
	case p.Exact():
		fmt.Fprintf(w, "  all %s came out identical\n", display.Number(replayed))
	default:
		fmt.Fprintf(w, "  DIFFERENT: %s of %s came out otherwise than they went in\n", display.Number(p.Mismatched), display.Number(replayed))
	}
	if p.Skipped > 0 {
		fmt.Fprintf(w, "  %s skipped: %s\n", display.Number(p.Skipped), display.Reasons(p.SkipReasons))
	}
	for _, line := range []string{p.Error, p.Damage, p.Fault, p.Difference, dropWarning(p)} {
		if line != "" {
			fmt.Fprintf(w, "  %s\n", line)
		}
	}
}

// writeDirections writes what went in and what would cross the link.
func writeDirections(w io.Writer, p *replay.Report) {
	t := display.NewTable("", "\tpackets", "\tmessages", "\tin", "\tframes", "\tin frames", "\tcarrier packets", "\ton the link", "\ta message", "\t")
	row := func(name string, c *replay.Counts, packets, messages uint64) {
		t.Add(name, display.Number(packets), display.Number(messages), display.Size(float64(c.BytesIn)), display.Number(c.Frames),
			display.Size(float64(c.BytesFrames)), display.Number(c.CarrierPackets), display.Size(float64(c.BytesWire)),
			display.Average(float64(c.BytesWire), messages), display.Ratio(float64(c.BytesIn), float64(c.BytesWire)))
	}
	up, down := &p.Directions.Up, &p.Directions.Down
	row("up to the broker", &up.Counts, up.Packets, up.EventMessages)
	row("down from it", &down.Counts, down.Packets, down.EventMessages)
	row("both", &p.Counts, up.Packets+down.Packets, up.EventMessages+down.EventMessages)
	t.Write(w)
}

// writeBreakdown writes where the bytes went.
func writeBreakdown(w io.Writer, p *replay.Report) {
	t := display.NewTable("where it went", "\tup: in", "\ton the link", "\tdown: in", "\ton the link", "\tof all", "\ta message", "\t")
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	names := map[string]string{"frames": "frames themselves", replay.PartCarrier: "carrier overhead"}
	for _, part := range replay.Parts() {
		up, down, both := p.Directions.Up.Where[part], p.Directions.Down.Where[part], p.Where[part]
		if both == (replay.Share{}) {
			continue
		}
		t.Add(cmp.Or(names[part], part),
			display.Size(float64(up.BytesIn)), display.Size(up.BytesWire), display.Size(float64(down.BytesIn)), display.Size(down.BytesWire),
			fmt.Sprintf("%.0f%%", 100*both.BytesWire/float64(max(p.BytesWire, 1))),
			display.Average(both.BytesWire, messages), display.Ratio(float64(both.BytesIn), both.BytesWire))
	}
	t.Write(w)
}

// writeKinds writes what went through in messages of each kind.
func writeKinds(w io.Writer, p *replay.Report) {
	kinds := replay.SumRows(p.Rows, func(r *replay.Row) { r.Event, r.Rest = "", false })
	if len(kinds) == 0 {
		return
	}
	t := display.NewTable("by kind", "protocol", "message", "\tmessages", "\tin", "\ton the link", "\ta message", "\t")
	for i := range kinds {
		r := &kinds[i]
		t.Add(append([]string{r.Direction.String(), view.ProtocolLabel(r.Protocol, encryptedBy(p, r)), cmp.Or(r.Name, "-")}, amounts(r)...)...)
	}
	t.Write(w)
}

// encryptedBy says whether the messages of a row hide what they carry.
func encryptedBy(p *replay.Report, r *replay.Row) bool {
	sum := p.Protocols[r.Protocol]
	return sum != nil && view.IsCiphertext(sum.Encrypted, r.Name)
}

// writeTopics writes the events with most bytes, and the rest in one row.
func writeTopics(w io.Writer, p *replay.Report, limit int) {
	var rest replay.Row
	more, untold := 0, false
	t := display.NewTable("by event", "protocol", "message", "event", "\tmessages", "\tin", "\ton the link", "\ta message", "\t")
	for i := range p.Rows {
		switch r := &p.Rows[i]; {
		case r.Rest:
			untold = true
			rest.Add(r)
		case r.Event == "": // those are among the kinds
		case len(t.Rows) < limit:
			event := display.Shorten(display.Escape(replay.EventText(r.Event)), view.MaxTopicWidth)
			t.Add(append([]string{r.Direction.String(), r.Protocol, r.Name, event}, amounts(r)...)...)
		default:
			more++
			rest.Add(r)
		}
	}
	if len(t.Rows) == 0 {
		return
	}
	if more > 0 || untold {
		t.Add(append([]string{"", "", "", view.OthersLabel(uint64(more), untold)}, amounts(&rest)...)...)
	}
	t.Write(w)
}

// amounts returns the cells of a row's numbers.
func amounts(r *replay.Row) []string {
	return []string{
		display.Number(r.Messages), display.Size(float64(r.BytesIn)), display.Size(r.BytesWire),
		display.Average(r.BytesWire, r.Messages), display.Ratio(float64(r.BytesIn), r.BytesWire),
	}
}

// writeAlternatives writes what the packets would have taken otherwise.
func writeAlternatives(w io.Writer, p *replay.Report) {
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	t := display.NewTable("compared with", "\twithout carrier", "\tcarrier packets", "\ton the link", "\ta message", "\t", "\tsheaf takes")
	row := func(name string, bytes, packets, wire uint64) {
		t.Add(name, display.Size(float64(bytes)), display.Number(packets), display.Size(float64(wire)), display.Average(float64(wire), messages),
			display.Ratio(float64(p.BytesIn), float64(wire)), display.Ratio(float64(wire), float64(p.BytesWire)))
	}
	row("sheaf", p.BytesFrames, p.CarrierPackets, p.BytesWire)
	for _, v := range p.Compare {
		row(strings.Replace(v.Name, "-", " ", 1), v.Bytes, v.CarrierPackets, v.BytesWire)
	}
	t.Write(w)
}

// writeHints writes what a user could do better.
func writeHints(w io.Writer, p *replay.Report) {
	var e view.EncryptedShare
	for i := range p.Rows {
		r := &p.Rows[i]
		e.Add(r.Protocol, encryptedBy(p, r), r.BytesIn)
	}
	if !view.AllDecrypted(view.TLSRow{Name: "up", TLSReport: p.Directions.Up.TLS}, view.TLSRow{Name: "down", TLSReport: p.Directions.Down.TLS}) {
		view.WriteEncrypted(w, e)
	}
	writeSecrets(w, p.Secrets)
	writeCaptureHints(w, p)
	share := float64(p.Opaque) / float64(max(p.Opaque+p.WithNames, 1))
	if p.Opaque < view.MinOpaqueBytes || share < view.MinOpaqueShare {
		return
	}
	fmt.Fprintf(w, "\n  hint: %.0f%% of the traffic is of no known protocol: it is compared by length and\n  content only.\n", 100*share)
	var ports []string
	for _, o := range p.OddPorts {
		name := map[uint8]string{6: "tcp", 17: "udp"}[o.Proto]
		ports = append(ports, fmt.Sprintf("%d/%s (%s)", o.Port, name, display.Size(float64(o.Bytes))))
	}
	if len(ports) == 0 {
		return
	}
	fmt.Fprintf(w, "  Busiest ports without a known protocol: %s.\n", strings.Join(ports, ", "))
	fmt.Fprintf(w, "  If one carries %s, say so with --protocol NAME@PORT.\n", display.OrList(p.Known))
}

// twiceShare is from which share on packets that may be copies are worth a hint.
const twiceShare = 0.02

// writeCaptureHints writes what the capture could be made better with.
func writeCaptureHints(w io.Writer, p *replay.Report) {
	if p.Truncated > 0 {
		fmt.Fprintf(w, "\n  hint: of %s fewer bytes were captured than they have; tcpdump -s 0 captures\n  them whole.\n", display.Count(p.Truncated, "packet"))
	}
	if p.Live != nil && p.Live.Joined > 0 {
		fmt.Fprintf(w, "\n  hint: %s longer than the MTU counted as one each, and would be several on a\n  link; ethtool -K %s gro off gso off tso off shows those.\n", display.Count(p.Live.Joined, "packet"), display.Escape(p.File))
	}
	if p.Copies > 0 {
		fmt.Fprintf(w, "\n  %s came again at another interface, as with tcpdump -i any beside containers,\n  and counted once.\n", display.Count(p.Copies, "packet"))
	}
	if replayed := p.Packets - p.Skipped; float64(p.Twice) > twiceShare*float64(replayed) {
		fmt.Fprintf(w, "\n  hint: %s of %s may be copies of one before, which this capture does not\n  tell: then it saves less than it says here. Capture one interface, tcpdump -i eth0, or\n  with -i any -y LINUX_SLL2.\n",
			display.Number(p.Twice), display.Number(replayed))
	}
}
