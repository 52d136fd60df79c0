package health

import (
	"fmt"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

const (
	whyNoMemory = "split mode has run out of memory"
	fixNoMemory = "raise memory.process at the gateway whose doctor reports full memory, or else memory.peer at both"
)

// Mode is the evidence on whether the connections work in the configured mode.
type Mode struct {
	Now    time.Duration
	Split  *status.Split // Split is nil if split mode has never been on.
	Health split.Health
	// Here and There are the connections that split mode should have taken, by their clients' end.
	Here, There conntrack.Missed
}

// Judge returns the verdicts.
func (e Mode) Judge() []status.Verdict {
	a := answers{question: status.QuestionSplitMode}
	s := e.Split
	switch {
	case s == nil, s.Off:
		return a.otherwise(status.AnswerYes, "it is off at this gateway, so all connections use packet mode")
	case e.Health.Undecided:
		return a.otherwise(status.AnswerUnknown, "the peer has not answered the offer yet")
	case !s.Active:
		a.no(plain("turn split mode on at that gateway"),
			"all connections use packet mode: %s", s.Why)
		return a.list
	}
	if s.PacketMode > 0 {
		a.no(plain("let the clients connect again, or run").run("sudo sheaf set --reconnect"),
			"packet mode still carries %s from before split mode was on", count(s.PacketMode, "connection"))
	}
	const missed = "%s used packet mode, such as that of %v to %v: %s"
	if m := e.Here; m.Count > 0 {
		why, fix := e.explainMissed()
		a.no(fixf("%s; then let the clients connect again", fix), missed,
			count(m.Count, "connection"), m.Client.Addr(), m.Server, why)
	}
	e.judgeWindow(&a)
	switch m := e.There; {
	case m.Count > 0 && e.isForLackOfMemory(m):
		a.no(plain(fixNoMemory+"; then let the clients connect again"), missed,
			count(m.Count, "connection"), m.Client.Addr(), m.Server, whyNoMemory)
	case m.Count > 0 && s.Connections == 0:
		a.no(plain(`run "sheaf doctor" on the peer, which may lack memory or a firewall rule`),
			missed, count(m.Count, "connection"), m.Client.Addr(), m.Server, "the peer splits none")
	case m.Count > 0: // The peer may have its own list of servers.
		return a.otherwise(status.AnswerUnknown, missed, count(m.Count, "connection"),
			m.Client.Addr(), m.Server, "only the peer knows whether that is intended")
	case s.Opened == 0:
		return a.otherwise(status.AnswerUnknown,
			"not enough traffic yet: both gateways have agreed on it, but no client has used it")
	}
	return a.otherwise(status.AnswerYes, "it has %s open, and has left none of its clients in packet mode",
		count(s.Connections, "connection"))
}

// isForLackOfMemory reports whether memory has run out lately, or at the time when the connections began.
func (e Mode) isForLackOfMemory(m conntrack.Missed) bool {
	isNear := func(t time.Duration) bool { return (t - e.Health.LastOverflow).Abs() < status.Recent }
	return e.Split.Overflowed > 0 && (isNear(e.Now) || isNear(m.Began))
}

func (e Mode) explainMissed() (why string, fix advice.Text) {
	switch {
	// The gateway relays a redirected client from its own ports.
	case e.Health.IsTurningAway && !localnet.IsOwnPort(e.Here.Client.Port()):
		return fmt.Sprintf("the gateway's port %d does not answer on the tunnel's interface", config.ReflectorPort),
			advice.Textf(`run "%s" and the firewall commands that it prints; the gateway's log has any other cause`,
				advice.Here("sheaf join --refresh"))
	case e.isForLackOfMemory(e.Here):
		return whyNoMemory, advice.Plain(fixNoMemory)
	}
	return "split mode was unavailable when it began", advice.Plain("read the logs of both gateways")
}

// judgeWindow reports the hosts whose timeouts seem to be shorter than the window.
func (e Mode) judgeWindow(a *answers) {
	if h := e.Health.Impatience; h.Resent+h.Abandoned > 0 {
		a.no(plain("lower split.confirm_window, lengthen the clients' timeouts, or use store and forward; "+
			"docs/lower-the-bill.md lists common timeouts"),
			"hosts such as %v repeated %s and closed %s while they waited for a reply; confirm_window may be too long at %v",
			h.Host, count(h.Resent, "message"), count(h.Abandoned, "connection"), h.Window)
	}
}
