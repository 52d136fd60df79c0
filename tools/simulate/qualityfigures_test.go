//go:build linux

package simulate

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// figures say how well one run has served its hosts. Less is better in each.
type figures struct {
	Delay float64 // Delay is the mean time in seconds that a message has taken, if it has arrived.
	Wills int     // Wills counts the sessions that a server has seen end against the client's wish.
	Lost  int     // Lost counts the messages that were due and have never arrived, whether or not they were sent.
	// The remaining fields divide the IP bytes that were sent towards a link.
	SetUpBytes   int // SetUpBytes were sent before setUpTime.
	DroppedBytes int // DroppedBytes were sent later, and a fault has dropped them.
	Bytes        int // Bytes are all others.
}

// setUpTime is when the gateways have connected over the slowest link, and have exchanged their settings.
const setUpTime = 15 * sec

// A measurement has the figures of a scenario with gateways and without them.
type measurement struct{ Sheaf, Control figures }

func (s *simulator) measureCase(t *testing.T, c qualityCase) measurement {
	if c.Fleet != nil {
		return s.measureFleet(t, c.Fleet)
	}
	return s.measureAdoption(t, c.Adoption)
}

// A scorecard adds up the figures of one or more runs.
type scorecard struct {
	figures
	delays []time.Duration
}

// A billedPacket is a packet that was sent towards a link.
type billedPacket struct {
	at        time.Duration
	size      int
	isDropped bool
}

// runBilled simulates a plan, and returns its packets.
func (s *simulator) runBilled(t *testing.T, p *plan) (all []billedPacket) {
	p.billed = func(packet *transit) {
		all = append(all, billedPacket{packet.from.site.w.now(), packet.size(), packet.copies == 0})
	}
	s.run(t, p)
	return all
}

// addPackets adds those that were sent before the given time.
func (card *scorecard) addPackets(packets []billedPacket, end time.Duration) {
	for _, p := range packets {
		switch {
		case p.at >= end:
		case p.at < setUpTime:
			card.SetUpBytes += p.size
		case p.isDropped:
			card.DroppedBytes += p.size
		default:
			card.Bytes += p.size
		}
	}
}

func (card *scorecard) result() figures {
	f := card.figures
	var sum time.Duration
	for _, d := range card.delays {
		sum += d
	}
	if len(card.delays) > 0 {
		f.Delay = float64((sum / time.Duration(len(card.delays))).Milliseconds()) / 1000
	}
	return f
}

func (s *simulator) measureAdoption(t *testing.T, c *adoptionCase) measurement {
	var with, without scorecard
	adopted, control := newAdoptionTrial(t, c), newAdoptionTrial(t, c)
	with.addPackets(s.runBilled(t, adopted.adoptedPlan()), c.horizon())
	without.addPackets(s.runBilled(t, control.controlPlan(adopted.events())), c.horizon())
	with.addDevices(adopted)
	without.addDevices(control)
	return measurement{with.result(), without.result()}
}

// addDevices adds the messages that were due by the horizon. It adds the wills of the whole run, because a device
// pays with a will for its return to the tunnel.
func (card *scorecard) addDevices(t *adoptionTrial) {
	for i := range t.Devices {
		d, arrivals := &t.Devices[i], t.arrivalsOf(i)
		for n := 0; t.due(d, n) <= t.horizon(); n++ {
			if at, ok := arrivals[n]; ok {
				card.delays = append(card.delays, at-t.due(d, n))
			} else {
				card.Lost++
			}
		}
	}
	for _, session := range t.sessions {
		if session.hasWill() && session.firstEnd().ended < t.stopped+lastDelivery {
			card.Wills++
		}
	}
}

func (s *simulator) measureFleet(t *testing.T, c *scenario) measurement {
	var with, without scorecard
	split := newTrial(t, c)
	packets := s.runBilled(t, split.splitPlan())
	with.addPackets(packets, min(c.plannedEnd(), split.firstCheckUp()))
	with.addSessions(split, c.longestWindows())
	for _, site := range c.siteNumbers() {
		control := newTrial(t, c.siteWithoutGateways(site))
		plan := control.plainPlan()
		if c.Adoption != nil {
			plan.setUp = control.setUpAdoption
		}
		without.addPackets(s.runBilled(t, plan), c.plannedEnd())
		without.addSessions(control, c.longestWindows())
	}
	return measurement{with.result(), without.result()}
}

// isPlanned reports whether a session is one of the scenario, and not a check-up, which the control does not have.
func (v *visit) isPlanned() bool { return v.index < v.actor.Sessions }

// firstCheckUp returns when the check-ups have begun, or never.
func (t *trial) firstCheckUp() time.Duration {
	if i := slices.IndexFunc(t.attempts, func(a *attempt) bool { return !a.isPlanned() }); i >= 0 {
		return t.attempts[i].began
	}
	return never
}

// plannedEnd returns a time by which undisturbed clients have ended their sessions.
func (s *scenario) plannedEnd() (end time.Duration) {
	for _, c := range s.Clients {
		backlog := s.Link.TransmissionTime(c.Ends[clientRole].Count*c.Ends[clientRole].Size + c.Ends[serverRole].Count*c.Ends[serverRole].Size)
		end = max(end, c.Begin+time.Duration(c.Sessions)*(c.Length+c.Pause+backlog+10*s.Link.RTT()))
	}
	return end + s.longestWindows().Window
}

// longestWindows returns the longest windows that are configured at any time.
func (s *scenario) longestWindows() windowSpec {
	w := s.Windows
	for _, f := range s.Faults {
		w = windowSpec{max(w.Window, f.Windows.Window), max(w.Confirm, f.Windows.Confirm)}
	}
	return w
}

// affectsPlainLink reports whether a link without gateways can have the fault too.
func (f faultSpec) affectsPlainLink() bool {
	return slices.Contains([]string{
		"blackout", "blackout-one-way", "stall", "policer", "loss", "bursts", "corruption", "heavy-loss", "reordering", "duplication", "jitter",
	}, f.Kind)
}

// siteWithoutGateways returns the control for one site: its clients, the servers, and the faults of its link.
func (s *scenario) siteWithoutGateways(site int) *scenario {
	c := &scenario{Seed: s.Seed, Link: s.Link, Carriers: s.Carriers, Sites: 1}
	c.Adoption = s.Adoption
	for _, server := range s.Servers {
		server.Upstream = false
		c.Servers = append(c.Servers, server)
	}
	for _, client := range s.Clients {
		if client.Site == site {
			client.Site = 0
			c.Clients = append(c.Clients, client)
		}
	}
	for _, f := range s.Faults {
		isAtOnlyHub := s.isHub(f.Gateway) && !s.SpareHub
		if !f.affectsPlainLink() || f.Gateway != site && !isAtOnlyHub {
			continue
		}
		if !isAtOnlyHub {
			f.Gateway = 0
		}
		if f.Kind == "corruption" { // The hosts would discard such packets.
			f.Kind = "loss"
		}
		c.Faults = append(c.Faults, f)
	}
	return c
}

// addSessions adds the sessions that the scenario plans. The delays include that of each login. They leave out the
// messages that a configured window may hold, because the user has asked for that delay.
func (card *scorecard) addSessions(t *trial, windows windowSpec) {
	for _, c := range t.Clients {
		card.Lost += c.Sessions * (c.Ends[clientRole].Count + c.Ends[serverRole].Count)
		if c.Ending == halfCloses && !isMQTT(c.Dialect) { // The server answers the close with a further message.
			card.Lost += c.Sessions
		}
	}
	hasArrived := map[string]bool{}
	for _, e := range t.events {
		isMessage := strings.Contains(e.what, "'s "+verbNames[publish]+" ")
		if !isMessage || e.ended == 0 || !e.sender.isPlanned() || hasArrived[e.what] {
			continue
		}
		hasArrived[e.what] = true
		card.Lost--
		isHeld := e.category == unconfirmed && windows.Window > 0 || e.category == confirmed && windows.Confirm > 0
		if !isHeld {
			card.delays = append(card.delays, e.ended-e.began)
		}
	}
	hasLoggedIn := map[*visit]bool{}
	for _, a := range t.attempts {
		if !a.isPlanned() {
			continue
		}
		if a.welcomed != 0 && !hasLoggedIn[a.visit] {
			hasLoggedIn[a.visit] = true
			card.delays = append(card.delays, a.welcomed-a.start)
		}
		client, server := a.parties[clientRole], a.parties[serverRole]
		if server.why != "" && !server.closing && !client.closing {
			card.Wills++
		}
	}
}
