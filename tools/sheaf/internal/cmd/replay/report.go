package replay

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
)

// writeResult writes the text report. The verdict comes first, and the tables follow.
func writeResult(w io.Writer, res result, o *options) {
	writeOverview(w, res)
	writeVerdict(w, res, o)
	switch {
	case o.sites != "":
		writeSites(w, res, o)
		writeHints(w, res.Report)
	case res.Packets == res.Skipped:
	case o.layout == brief:
		writeBriefHints(w, res, o)
	default:
		writeTables(w, res, o)
		writeHints(w, res.Report)
	}
}

// writeTables writes the tables for traffic that crosses one link.
func writeTables(w io.Writer, res result, o *options) {
	p := res.Report
	table := func(subject string, compose func(io.Writer)) {
		writeHeaded(w, fmt.Sprintf("%s in packet mode (%s)", subject, o.tableSettings(p)), compose)
	}
	table("The whole recording", func(w io.Writer) { writeDirections(w, p) })
	if res.isTypical() {
		writeModes(w, res, o)
	}
	writeBill(w, p, o)
	table("The purpose of the bytes", func(w io.Writer) { writeBreakdown(w, p) })
	table("TLS records", func(w io.Writer) {
		up, down := p.Directions.Up.TLS, p.Directions.Down.TLS
		// Both directions see every hello.
		view.WriteTLS(w, down.Suites, view.TLSRow{Name: "up", TLSReport: up},
			view.TLSRow{Name: "down", TLSReport: down})
	})
	table("Message types", func(w io.Writer) { writeKinds(w, p) })
	table("Topics", func(w io.Writer) { writeTopics(w, p, o.events) })
	table("Guests", func(w io.Writer) { writeReplayedGuests(w, p, o.events) })
	if len(p.Compare) > 0 {
		table("Alternatives to sheaf", func(w io.Writer) { writeAlternatives(w, p) })
	}
	writeCounters(w, p)
}

// writeCounters writes what the overhead consists of, and how the frames were made.
func writeCounters(w io.Writer, p *replay.Report) {
	fmt.Fprintln(w)
	if p.BytesAcks+p.BytesKeepalives > 0 {
		fmt.Fprintf(w, "  transport overhead includes %s of ACKs and %s of keepalives\n",
			display.Size(float64(p.BytesAcks)), display.Size(float64(p.BytesKeepalives)))
	}
	if p.Resent > 0 {
		fmt.Fprintf(w, "  batching delay would make hosts retransmit about %s, counted as overhead\n",
			display.Count(p.Resent, "segment"))
	}
	fmt.Fprintln(w, "  flush reasons:", display.Counts(p.FlushReasons))
	fmt.Fprintln(w, "  similar messages matched by:", display.Counts(p.Similarity))
	if replayed := p.Packets - p.Skipped; replayed < timedPackets {
		fmt.Fprintf(w, "  CPU time per packet: not measurable with only %s\n", display.Count(replayed, "packet"))
	} else {
		fmt.Fprintf(w, "  CPU time per packet: %.1f µs to merge, %.1f µs to rebuild\n",
			p.EncodeNs/1000, p.DecodeNs/1000)
	}
}

// timedPackets is the minimum number of packets for reporting CPU time. Allocating tables and
// buffers at the start costs about as much as a thousand packets.
const timedPackets = 2000

// writeOverview writes what was replayed, and whether all packets came out identical.
func writeOverview(w io.Writer, res result) {
	p := res.Report
	replayed := p.Directions.Up.Packets + p.Directions.Down.Packets
	fmt.Fprintf(w, "%s: %s in %.1f s\n", display.Escape(p.File), display.Count(p.Packets, "packet"), p.Seconds)
	switch {
	case replayed == 0:
		fmt.Fprintln(w, "  nothing to replay")
	case p.Exact() && p.Error != "":
		fmt.Fprintf(w, "  stopped after %s of %s, which came out identical\n",
			display.Number(p.Identical), display.Number(replayed))
	case p.Exact():
		fmt.Fprintf(w, "  all %s came out identical\n", display.Number(replayed))
	default:
		fmt.Fprintf(w, "  DIFFERENT: %s of %s were rebuilt incorrectly\n",
			display.Number(p.Mismatched), display.Number(replayed))
	}
	if s := p.Synthesised; s != nil {
		fmt.Fprintf(w, "  the packets were synthesised from a log of %s, as MQTT from %s\n",
			display.Count(s.Messages, "message"), display.Count(s.Clients, "client"))
		if s.Retained > 0 {
			fmt.Fprintf(w, "  %s left out: a broker sends those once to each new subscriber\n",
				display.Count(s.Retained, "retained message"))
		}
	}
	for _, note := range res.notes() {
		fmt.Fprintf(w, "  note: %s\n", note)
	}
	if !res.hasVerdict() { // A verdict has them among its assumptions.
		for _, note := range res.TimeNotes {
			fmt.Fprintf(w, "  assumed: %s\n", note)
		}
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
	t := display.NewTable("", "\tpackets", "\tmessages", "\twithout sheaf", "\tframes",
		"\tin frames", "\tlink packets", "\twith sheaf", "\tper message", "\tratio")
	row := func(name string, c *replay.Counts, packets, messages uint64) {
		t.Add(name, display.Number(packets), display.Number(messages),
			display.Size(float64(c.BytesIn)), display.Number(c.Frames),
			display.Size(float64(c.BytesFrames)), display.Number(c.CarrierPackets), display.Size(float64(c.BytesWire)),
			display.Average(float64(c.BytesWire), messages), display.Ratio(float64(c.BytesIn), float64(c.BytesWire)))
	}
	up, down := &p.Directions.Up, &p.Directions.Down
	row("to the broker", &up.Counts, up.Packets, up.EventMessages)
	row("from the broker", &down.Counts, down.Packets, down.EventMessages)
	row("both", &p.Counts, up.Packets+down.Packets, up.EventMessages+down.EventMessages)
	t.Write(w)
}

// writeBreakdown divides the bytes by purpose. It has no ratios, because transport overhead is a
// row of its own here, while a ratio always includes it.
func writeBreakdown(w io.Writer, p *replay.Report) {
	t := display.NewTable("breakdown", "\tup: without sheaf", "\twith sheaf",
		"\tdown: without sheaf", "\twith sheaf", "\tshare", "\tper message")
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	for _, part := range replay.Parts() {
		up := p.Directions.Up.Where[part]
		down := p.Directions.Down.Where[part]
		both := p.Where[part]
		if both == (replay.Share{}) {
			continue
		}
		t.Add(partName(part),
			display.Size(float64(up.BytesIn)), display.Size(up.BytesWire),
			display.Size(float64(down.BytesIn)), display.Size(down.BytesWire),
			fmt.Sprintf("%.0f%%", 100*both.BytesWire/float64(max(p.BytesWire, 1))),
			display.Average(both.BytesWire, messages))
	}
	t.Write(w)
}

// writeKinds writes the traffic by message type.
func writeKinds(w io.Writer, p *replay.Report) {
	kinds := replay.SumRows(p.Rows, func(r *replay.Row) {
		r.Event = ""
		r.Rest = false
	})
	if len(kinds) == 0 {
		return
	}
	t := display.NewTable("by type", "protocol", "message", "\tmessages",
		"\twithout sheaf", "\twith sheaf", "\tper message", "\tratio")
	t.SetKeys(0, 1, 2)
	for i := range kinds {
		r := &kinds[i]
		t.Add(append([]string{
			r.Direction.String(),
			view.ProtocolLabel(r.Protocol, encryptedBy(p, r)),
			cmp.Or(r.Name, "-"),
		}, amounts(r)...)...)
	}
	t.Write(w)
}

// encryptedBy reports whether the messages of a row are ciphertext.
func encryptedBy(p *replay.Report, r *replay.Row) bool {
	sum := p.Protocols[r.Protocol]
	return sum != nil && view.IsCiphertext(sum.Encrypted, r.Name)
}

// encryptionNote returns the end of a table's heading if its rows leave TLS encrypted, and otherwise "".
func encryptionNote(p *replay.Report) string {
	hasCiphertext := slices.ContainsFunc(p.Rows, func(r replay.Row) bool { return encryptedBy(p, &r) })
	switch {
	case !hasCiphertext || isAllDecrypted(p):
		return ""
	case p.Directions.Up.TLS.Records+p.Directions.Down.TLS.Records > 0:
		return ", with some TLS left encrypted"
	}
	return ", with TLS left encrypted"
}

func isAllDecrypted(p *replay.Report) bool {
	return view.AllDecrypted(view.TLSRow{TLSReport: p.Directions.Up.TLS}, view.TLSRow{TLSReport: p.Directions.Down.TLS})
}

// topicHint accompanies the tables of topics.
const topicHint = "To see why a topic costs what it does, run: sheaf inspect --topic TOPIC FILE"

// byCost returns a copy of the rows in which those with the most bytes with sheaf come first.
func byCost(rows []replay.Row) []replay.Row {
	return slices.SortedStableFunc(slices.Values(rows), func(a, b replay.Row) int {
		return cmp.Compare(b.BytesWire, a.BytesWire)
	})
}

// writeTopics writes the topics that cost most with sheaf, and sums the rest in one row.
func writeTopics(w io.Writer, p *replay.Report, limit int) {
	var rest replay.Row
	more := 0
	uncounted := false
	t := display.NewTable("by topic", "protocol", "message", "topic", "\tmessages",
		"\twithout sheaf", "\twith sheaf", "\tper message", "\tratio")
	t.SetKeys(0, 3)
	rows := byCost(p.Rows)
	for i := range rows {
		switch r := &rows[i]; {
		case r.Rest:
			uncounted = true
			rest.Add(r)
		case r.Event == "": // Messages without a topic appear only in the table by type.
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
	if more > 0 || uncounted {
		t.Add(append([]string{"", "", "", view.OthersLabel(uint64(more), uncounted)}, amounts(&rest)...)...)
	}
	t.Write(w)
	fmt.Fprintf(w, "\n  %s\n", topicHint)
}

// amounts returns the cells of a row's numbers.
func amounts(r *replay.Row) []string {
	return []string{
		display.Number(r.Messages), display.Size(float64(r.BytesIn)), display.Size(r.BytesWire),
		display.Average(r.BytesWire, r.Messages), display.Ratio(float64(r.BytesIn), r.BytesWire),
	}
}

// writeAlternatives compares sheaf with other compression methods.
func writeAlternatives(w io.Writer, p *replay.Report) {
	messages := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages
	t := display.NewTable("compared with", "\tbefore overhead", "\tlink packets",
		"\tlink bytes", "\tper message", "\tratio", "\tsheaf needs")
	row := func(name string, bytes, packets, wire uint64) {
		t.Add(name, display.Size(float64(bytes)), display.Number(packets),
			display.Size(float64(wire)), display.Average(float64(wire), messages),
			display.Ratio(float64(p.BytesIn), float64(wire)), display.Ratio(float64(wire), float64(p.BytesWire)))
	}
	row("sheaf", p.BytesFrames, p.CarrierPackets, p.BytesWire)
	for _, v := range p.Compare {
		row(strings.Replace(v.Name, "-", " ", 1), v.Bytes, v.CarrierPackets, v.BytesWire)
	}
	t.Write(w)
}

// writeBriefHints writes what follows the verdict in the brief layout.
func writeBriefHints(w io.Writer, res result, o *options) {
	if res.hasVerdict() && res.Verdict.isEncrypted { // The verdict has said what to do about TLS.
		writeSecrets(w, res.Secrets)
		writeCaptureHints(w, res.Report)
	} else {
		if note := portNote(res, o); note != "" {
			fmt.Fprintf(w, "\n  %s\n", note)
		}
		writeHints(w, res.Report)
	}
	fmt.Fprintln(w, "\n--verbose adds tables by mode, message type and topic.")
}

// writeHints suggests how to improve the savings or the capture.
func writeHints(w io.Writer, p *replay.Report) {
	var e view.EncryptedShare
	for i := range p.Rows {
		r := &p.Rows[i]
		e.Add(r.Protocol, encryptedBy(p, r), r.BytesIn)
	}
	if !isAllDecrypted(p) {
		view.WriteEncrypted(w, e)
	}
	writeSecrets(w, p.Secrets)
	writeCaptureHints(w, p)
	share := float64(p.Opaque) / float64(max(p.Opaque+p.WithNames, 1))
	if p.Opaque < view.MinOpaqueBytes || share < view.MinOpaqueShare {
		return
	}
	fmt.Fprintf(w,
		"\n  hint: %.0f%% of the traffic uses an unknown protocol, so it is matched only by\n  length and content.\n",
		100*share)
	var ports []string
	for _, o := range p.OddPorts {
		name := map[uint8]string{6: "tcp", 17: "udp"}[o.Proto]
		ports = append(ports, fmt.Sprintf("%d/%s (%s)", o.Port, name, display.Size(float64(o.Bytes))))
	}
	if len(ports) == 0 {
		return
	}
	fmt.Fprintf(w, "  Busiest ports without a known protocol: %s.\n", strings.Join(ports, ", "))
	fmt.Fprintf(w, "  If one of them carries %s, use --protocol NAME@PORT.\n", display.OrList(p.Known))
}

// twiceShare is the fraction of suspected duplicates above which the report gives a hint.
const twiceShare = 0.02

// writeCaptureHints suggests how to take a better capture.
func writeCaptureHints(w io.Writer, p *replay.Report) {
	if p.Truncated > 0 {
		fmt.Fprintf(w, "\n  hint: the capture truncated %s; use tcpdump -s 0 to capture whole packets.\n",
			display.Count(p.Truncated, "packet"))
	}
	if p.Live != nil && p.Live.Joined > 0 {
		fmt.Fprintf(w, "\n  hint: %s exceeded the MTU and would be split on a real link. "+
			"To capture\n  the individual packets, run: ethtool -K %s gro off gso off tso off\n",
			display.Count(p.Live.Joined, "packet"), display.ShellQuote(p.File))
	}
	if p.Copies > 0 {
		fmt.Fprintf(w, "\n  Ignored %s already captured on another interface (common with tcpdump -i any).\n",
			display.Count(p.Copies, "packet"))
	}
	if replayed := p.Packets - p.Skipped; float64(p.Twice) > twiceShare*float64(replayed) {
		fmt.Fprintf(w, "\n  hint: %s of %s packets may be duplicates, "+
			"which would overstate the savings.\n  Capture one interface (tcpdump -i eth0), or use -i any -y LINUX_SLL2.\n",
			display.Number(p.Twice), display.Number(replayed))
	}
}

// partName returns the label of a row in the breakdown.
func partName(part string) string {
	return cmp.Or(map[string]string{"frames": "framing", replay.PartCarrier: "transport overhead"}[part], part)
}

// captureLength formats the duration that a projection rests on. A capture shorter than a day
// misses the daily cycle, so its length is stressed.
func captureLength(p *replay.Report) string {
	length := time.Duration(p.Seconds * float64(time.Second))
	switch {
	case length < time.Minute:
		return fmt.Sprintf("only %.1f s", p.Seconds)
	case length < 24*time.Hour:
		return "only " + display.Duration(length)
	}
	return display.Duration(length)
}
