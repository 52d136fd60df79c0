package view

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/aggregate/seal"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/display"
)

// A TLSRow is what was opened of TLS in a direction, and what was carried as it is.
type TLSRow struct {
	Name string
	replay.TLSReport
}

// empty tells whether there is nothing to tell.
func (r *TLSRow) empty() bool {
	carried := uint64(0)
	for _, n := range r.Carried {
		carried += n
	}
	return r.Records == 0 && carried == 0 && len(r.Suites) == 0
}

// AllDecrypted tells whether all TLS was opened, but for records that are not worth it.
func AllDecrypted(rows ...TLSRow) bool {
	opened := false
	for i := range rows {
		opened = opened || rows[i].Records > 0
		for why, n := range rows[i].Carried {
			if n > 0 && why != seal.CarriedShort.String() {
				return false
			}
		}
	}
	return opened
}

// WriteTLS writes what became of TLS, unless there was none, and of how many connections
// the cipher suite cannot be opened. Of the reasons for which records were not opened it
// has those that there were.
func WriteTLS(w io.Writer, suites map[string]uint64, rows ...TLSRow) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r TLSRow) bool { return r.empty() })
	if len(rows) == 0 {
		return
	}
	heading := []string{"TLS", "\tconnections opened", "\trecords", "\tin them"}
	var reasons []string
	for why := range seal.NumCarried {
		name := why.String()
		if !slices.ContainsFunc(rows, func(r TLSRow) bool { return r.Carried[name] > 0 }) {
			continue
		}
		if len(reasons) == 0 {
			heading = append(heading, "\tnot opened: "+name)
		} else {
			heading = append(heading, "\t"+name)
		}
		reasons = append(reasons, name)
	}
	t := display.NewTable(heading...)
	for i := range rows {
		r := &rows[i]
		cells := []string{r.Name, display.Number(r.Connections), display.Number(r.Records), display.Size(float64(r.Bytes))}
		for _, why := range reasons {
			cells = append(cells, display.Number(r.Carried[why]))
		}
		t.Add(cells...)
	}
	t.Write(w)
	for _, suite := range slices.Sorted(maps.Keys(suites)) {
		fmt.Fprintf(w, "  not opened because of its cipher suite, %s: %s\n", display.Escape(suite), display.Count(suites[suite], "connection"))
	}
}

// writeLanesTLS writes what became of TLS that was sent to a peer, by lane, and returns
// whether all was opened.
func writeLanesTLS(w io.Writer, p *engine.PeerStatus) (opened bool) {
	var rows []TLSRow
	suites := make(map[string]uint64)
	for i := range p.Lanes {
		l := &p.Lanes[i]
		rows = append(rows, TLSRow{display.Escape(l.Class), replay.TLSReport(l.TLS)})
		for suite, n := range l.TLS.Suites {
			suites[suite] += n
		}
	}
	WriteTLS(w, suites, rows...)
	return AllDecrypted(rows...)
}

// writeKeys writes which TLS connections are opened, and how it is with their secrets at
// this end.
func writeKeys(w io.Writer, s *engine.Status) {
	k := s.Secrets
	if k == nil {
		return
	}
	fmt.Fprintf(w, "  TLS is opened of %s", display.Count(uint64(len(k.Servers)), "server"))
	if k.Connections > 0 {
		fmt.Fprintf(w, ": secrets of %s, %s of them met", display.Count(k.Connections, "connection"), display.Number(k.Asked))
	}
	fmt.Fprintln(w)
	if k.Evicted > 0 {
		fmt.Fprintf(w, "  secrets of %s gave way to others\n", display.Count(k.Evicted, "connection"))
	}
	if k.Bad > 0 {
		fmt.Fprintf(w, "  %s of key logs could not be read\n", display.Count(k.Bad, "line"))
	}
	for i := range k.KeyLogs {
		f := &k.KeyLogs[i]
		state := cmp.Or(display.OneLine(f.Fault), display.Size(float64(f.Bytes))+" read")
		if f.Fault == "" && !f.Grew.IsZero() {
			state += ", grew " + display.Duration(s.Since.Add(s.Uptime).Sub(f.Grew)) + " ago"
		}
		fmt.Fprintf(w, "  key log %s: %s\n", display.Escape(f.Path), state)
	}
}

// writeTLSServer writes about a TLS server that the gateway is itself.
func writeTLSServer(w io.Writer, s *engine.TLSServerStatus) {
	fmt.Fprintf(w, "  TLS server %s in front of %s: %d open, %d opened, %d of them resumed, certificate until %s\n",
		display.Escape(strings.Join(s.Servers, ", ")), display.Escape(s.To), s.Stats.Active, s.Stats.Opened, s.Stats.Resumed, s.Until.UTC().Format(time.DateTime))
	var failed []string
	for _, why := range slices.Sorted(maps.Keys(s.Failed)) {
		failed = append(failed, fmt.Sprintf("%s %d", display.Escape(why), s.Failed[why]))
	}
	if len(failed) > 0 {
		fmt.Fprintf(w, "    handshakes failed because of: %s\n", strings.Join(failed, ", "))
	}
	if s.Fault != "" {
		fmt.Fprintf(w, "    not in order: %s\n", display.OneLine(s.Fault))
	}
}
