package admin

import (
	"fmt"
	"slices"
	"strings"

	"sheaf/engine/health"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/internal/base/advice"
)

// words holds the sentences that the page shares with the commands, and all that suggest a command.
type words struct {
	// NoPeers is set if the gateway has no peers, and Replicas if it has other replicas.
	NoPeers  string `json:"no_peers,omitempty"`
	Replicas string `json:"replicas,omitempty"`
	// Faults has the lines about the gateway itself. Warnings has those about the selected peer, or else the fleet.
	Faults   []string `json:"faults,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	// The other fields are about the selected peer. Reason says why it is not up.
	Reason     string          `json:"reason,omitempty"`
	Keepalives *keepaliveWords `json:"keepalives,omitempty"`
	Ways       []wayWords      `json:"ways,omitempty"`
	Advice     []adviceWords   `json:"advice,omitempty"`
}

// keepaliveWords is the row about a peer's keepalives. Unit follows the figure, and Note has a line for each sentence.
type keepaliveWords struct {
	Figure string `json:"figure"`
	Unit   string `json:"unit"`
	Note   string `json:"note"`
}

// newKeepaliveWords returns nil if split is nil, or has seen no keepalives.
func newKeepaliveWords(split *status.Split) *keepaliveWords {
	if split == nil {
		return nil
	}
	k, hasAny := statustext.KeepalivesOf(&split.SplitCounters, split.Keepalives)
	if !hasAny {
		return nil
	}

	note := k.Crossed
	if k.Why != "" {
		note += ", " + k.Why
	}
	if k.Cure != "" {
		note += ".\n" + strings.ToUpper(k.Cure[:1]) + k.Cure[1:]
	}
	return &keepaliveWords{Figure: k.Local, Unit: statustext.StayedLocal, Note: note + "."}
}

// wayWords describes the devices that take one way. Text follows their number.
type wayWords struct {
	Devices int    `json:"devices"`
	Text    string `json:"text"`
}

// adviceWords is a piece of advice with the lines that the user can paste.
type adviceWords struct {
	Setting string   `json:"setting"`
	Text    string   `json:"text"`
	Lines   []string `json:"lines,omitempty"`
}

// A CommandLine returns the line that a user can paste to run a command for this gateway. The nil function leaves
// each command as it is.
type CommandLine func(status.Command) string

// text returns a message whose commands the user can paste.
func (line CommandLine) text(t advice.Text) string {
	if line == nil {
		return t.Words
	}
	return t.WithLines(func(c advice.Command) string { return line(status.Command(c)) })
}

// newWords returns the words for a view that has at most one peer.
func newWords(v *view, line CommandLine) words {
	var w words
	if v.Fleet.Peers == 0 {
		w.NoPeers = line.text(statustext.NoPeers())
	}
	if v.OtherReplicas > 0 {
		w.Replicas = statustext.ReplicaScope(v.OtherReplicas)
	}
	w.addFaults(&v.Gateway, line)

	if len(v.Peers) == 0 {
		w.addFleet(v.Fleet, line)
		return w
	}
	w.addPeer(&v.Peers[0], line)
	return w
}

func (w *words) addFaults(g *status.Gateway, line CommandLine) {
	if len(g.PeerFaults) > 0 {
		w.Faults = append(w.Faults, "Not applied: "+line.text(advice.FromStatus(g.PeerFaults[0], g.Commands)))
	}
	if len(g.PeerFaults) > 1 {
		w.Faults = append(w.Faults, line.text(advice.Textf(`"%s" lists more.`, advice.Here("sheaf status"))))
	}
	for _, fault := range g.Faults {
		w.Faults = append(w.Faults, line.text(advice.FromStatus(fault, g.Commands)))
	}
}

func (w *words) addFleet(f *fleet, line CommandLine) {
	for _, p := range f.WarnedPeers {
		w.Warnings = append(w.Warnings, p.Name+": "+line.text(advice.FromStatus(p.Warning, p.Commands)))
	}
	if more := f.Warned - len(f.WarnedPeers); more > 0 {
		w.Warnings = append(w.Warnings, fmt.Sprint("More peers with a warning: ", more))
	}
}

func (w *words) addPeer(p *status.Peer, line CommandLine) {
	if !p.Up {
		w.Reason = statustext.DownReason(p)
	}

	for _, v := range p.Verdicts {
		if v.Answer == status.AnswerNo {
			w.addWarning(line.text(advice.FromStatus(v.Text, v.Commands)), line.text(statustext.Fix(v)))
		}
	}
	if p.EndpointFault != "" {
		w.addWarning(p.EndpointFault, health.EndpointNameFix)
	}

	w.Keepalives = newKeepaliveWords(p.Split)
	for _, c := range p.Ways {
		text := statustext.Way(c)
		if cure := statustext.Cure(c); !cure.IsEmpty() {
			text += "; " + line.text(cure)
		}
		w.Ways = append(w.Ways, wayWords{Devices: c.Devices, Text: text})
	}

	for _, a := range slices.Concat(p.Advice, p.ConditionalAdvice) {
		item := adviceWords{Setting: a.Setting, Text: a.Text}
		for _, c := range advice.FromStatus(a.Text, a.Commands).Commands {
			item.Lines = append(item.Lines, line.text(statustext.Command(status.Command(c))))
		}
		w.Advice = append(w.Advice, item)
	}
}

func (w *words) addWarning(text, fix string) {
	w.Warnings = append(w.Warnings, "Warning: "+text)
	if fix != "" {
		w.Warnings = append(w.Warnings, "Fix: "+fix)
	}
}
