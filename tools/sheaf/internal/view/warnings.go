package view

import (
	"fmt"
	"io"
	"maps"
	"strings"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/core/hubname"
	"sheaf/tools/sheaf/internal/display"
)

// warnings is a list of problems. Each has one line, and may have a second with its fix.
type warnings []string

// writeWarnings writes everything that needs the operator's attention. The groups that grow with
// the number of peers or guests are each cut to v.Top warnings.
func writeWarnings(w io.Writer, s *engine.Status, peers []engine.PeerStatus, v *Options) {
	limit := v.Top
	var all, files, down, degraded, guests warnings
	all.addGateway(s)
	for _, f := range s.PeerFaults {
		files.addFault("not applied", f)
	}
	for i := range peers {
		p := &peers[i]
		if !p.Up && !p.Standby() && len(peers) > 1 { // The summary of a single peer already has the reason.
			down.add("%s is not up: %s", p.Name, Outage(s, p))
		}
		degraded.addVerdicts(p, v.Gateway)
		degraded.addPeer(p)
	}
	if s.Guests != nil {
		guests.addGuests(s.Guests)
	}
	for _, group := range []warnings{files, down, degraded, guests} {
		all = append(all, group[:min(len(group), limit)]...)
		if len(group) > limit {
			all.add("%d more not shown; increase --top to list them", len(group)-limit)
		}
	}
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, line := range all {
		fmt.Fprintln(w, "  warning:", line)
	}
}

func (l *warnings) add(format string, args ...any) {
	*l = append(*l, display.OneLine(fmt.Sprintf(format, args...)))
}

// addFault adds a warning unless fault is empty.
func (l *warnings) addFault(subject, fault string) {
	if fault != "" {
		l.add("%s: %s", subject, fault)
	}
}

// addPackets adds a warning about n packets unless n is zero.
func (l *warnings) addPackets(subject string, n uint64, outcome string) {
	if n > 0 {
		l.add("%s: %s %s", subject, display.Count(n, "packet"), outcome)
	}
}

func (l *warnings) addGateway(s *engine.Status) {
	if s.Draining {
		l.add("this hub is drained and refuses its sites; to end that, run: sheaf drain --undo")
	}
	l.addFault("this hub refuses its sites until its health check passes", s.Unhealthy)
	l.addMemory(s.Memory)
	l.addFault("this site", SettingsTrouble(s.Settings))
	for _, f := range s.Faults {
		l.addFault("this host", f)
	}
	l.addPackets("TUN interface", s.Losses.Malformed, "malformed")
	l.addPackets("TUN interface", s.Losses.Unsplit, "could not be segmented")
	l.addPackets("TUN interface", s.Losses.Untaken, "rejected by the kernel")
	if s.Month != nil {
		l.addFault("monthly usage", s.Month.Fault)
		l.addForecast("monthly usage", s.Month.Forecast.Bytes, s.Month.Tariff.Budget, s.Bills != nil && s.Bills.Current.Pending)
	}
	if s.Bills != nil {
		l.addFault("the peers' bills", s.Bills.Fault)
	}
	for i := range s.Adopted {
		for _, fault := range s.Adopted[i].Faults {
			l.addFault("adopted server "+s.Adopted[i].Server, fault)
		}
	}
	for i := range s.TLSServers {
		l.addTLSServer(&s.TLSServers[i])
	}
	for i := range s.Upstreams {
		l.addUpstream(&s.Upstreams[i])
	}
	if s.Secrets != nil {
		for _, k := range s.Secrets.KeyLogs {
			l.addFault("key log "+k.Path, k.Fault)
		}
	}
}

// addVerdicts adds each "no" with its fix. A command gets the flags that select the gateway.
func (l *warnings) addVerdicts(p *engine.PeerStatus, gateway string) {
	for _, v := range p.Verdicts {
		if v.Answer != status.AnswerNo {
			continue
		}
		text := display.OneLine(p.Name + ": " + v.Text)
		if v.Fix != "" {
			text += "\n      fix: " + display.OneLine(fixOf(v, gateway))
		}
		*l = append(*l, text)
	}
}

// fixOf returns a verdict's fix, followed by its command with the given flags.
func fixOf(v status.Verdict, flags string) string {
	if v.Command == "" {
		return v.Fix
	}
	return v.Fix + ": " + v.Command + flags
}

func (l *warnings) addPeer(p *engine.PeerStatus) {
	if p.Plain {
		l.addFault(p.Name, "its traffic bypasses the tunnel, unencrypted")
	}
	if p.EndpointFault != "" {
		*l = append(*l, display.OneLine(p.Name+": "+p.EndpointFault)+"\n      fix: "+hubname.Fix)
	}
	if at := p.Symptoms.Clones; len(at) > 0 {
		l.addFault(p.Name, "its key is cloned: in use at "+strings.Join(at, " and "))
	}
	l.addForecast(p.Name, p.Bill.Forecast, p.Bill.Budget, p.Bill.Pending)
	l.addFault(p.Name+": not using the preferred transport", p.NotPreferred)
	l.addSuites(p)
	l.addFault(p.Name, SettingsTrouble(p.Settings))
	if p.Throttled > 0 {
		l.add("%s: throttled for %.1f s for exceeding its share of CPU time", p.Name, p.Throttled.Seconds())
	}
	if n := p.Memory.Ended; n > 0 {
		l.add("%s: %s ended by the memory limit", p.Name, display.Count(n, "epoch"))
	}
}

func (l *warnings) addGuests(g *engine.GuestsStatus) {
	l.addPackets("VM ports", g.Spoofed, "refused: another host used a guest's address")
	for _, f := range g.Faults {
		l.addFault("VM ports", f)
	}
	for i := range g.Ports {
		p := &g.Ports[i]
		l.addFault("guest "+p.Name+" was disconnected", p.Link.Fault)
		drops := p.Losses()
		maps.DeleteFunc(drops, func(why string, n uint64) bool { return n == 0 || isRoutineDrop(why) })
		if len(drops) > 0 {
			l.add("guest %s: dropped packets: %s", p.Name, display.Counts(drops))
		}
	}
}
