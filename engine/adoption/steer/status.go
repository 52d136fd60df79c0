package steer

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
	"sheaf/netstack/tun"
)

// Status returns the path to each adopted server, sorted by address. The site may be nil.
func (s *Site) Status() []status.Steering {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.status()
	for i := range all {
		if v := s.server(all[i].Server); v.races != nil && v.selector.tunnel {
			all[i].LockedOut = lockedOut(v.races)
		}
	}
	return all
}

// status is Status without the lockouts, whose search visits every device. Each login causes a call.
// The caller holds mu.
func (s *Site) status() (all []status.Steering) {
	servers := *s.servers.Load()
	start := time.Now().Add(-s.now())
	for _, address := range slices.SortedFunc(maps.Keys(servers), netip.AddrPort.Compare) {
		v := servers[address]
		if v.retired != 0 {
			continue
		}
		t := status.Steering{
			Server: address, Tunnel: v.selector.tunnel || v.plan.Routed, Since: start.Add(v.changed),
			From: v.plan.Sources, Why: v.plan.Why, Problem: v.plan.Problem,
		}
		if at := v.nextTry(s.now()); at != never {
			t.Return = start.Add(at)
		}
		if len(v.plan.Sources) > 0 && !t.Tunnel {
			t.Why = s.why(v)
			// While the tunnel is down, the outage is the reason for the direct path, and is no problem of adoption.
			t.Overridden = !s.down && v.selector.cause == causeHost && errors.Is(v.hostFault, tun.ErrEarlierRule)
			t.Problem = !s.down && (v.selector.cause == causeHost || v.selector.cause == causeUnreachable)
			if at := v.selector.returnTime(); at != never {
				t.Return = start.Add(at)
			}
		}
		t.NeedsTLS = v.plan.isBehindHub && s.needsTLS(address) && len(v.record.From) > 0
		t.DirectLimit = v.whyLimited()
		v.addOverrides(&t)
		if v.directDevices > 0 {
			t.Direct = v.directDevices
			t.DirectWhy = t.Why
		}
		if v.races != nil && v.selector.tunnel {
			addRaces(&t, v.races.Status(), start)
		}
		all = append(all, t)
	}
	return all
}

func lockedOut(races *pathrace.Server) (all []status.LockedOutDevice) {
	for _, l := range races.Lockouts(status.Recent) {
		all = append(all, status.LockedOutDevice{Address: l.Client, IsInHandshake: l.Failure == ways.NoHandshake})
	}
	slices.SortFunc(all, func(a, b status.LockedOutDevice) int { return a.Address.Compare(b.Address) })
	return all
}

// addRaces adds to a server's status the paths of the connections that end in the gateway.
// The site's clock began at start.
func addRaces(t *status.Steering, races pathrace.Status, start time.Time) {
	why := races.Cause.String()
	directWhy := races.DirectWhy
	if races.Down {
		why = whyDown
		directWhy = whyDown
	}
	if races.Direct > 0 {
		t.Direct += races.Direct
		t.DirectWhy = waycount.JoinReasons(directWhy, t.DirectWhy)
	}
	if !races.Down && !races.IsFailing {
		return
	}
	if t.Problem { // The subnets that are left out need the operator too.
		why += ", and " + t.Why
	}
	t.Tunnel = false
	t.Why = why
	t.Since = start.Add(races.Since)
	if races.IsFailing {
		t.Problem = true
		t.Return = start.Add(races.Retry)
	}
}

const whyDown = waycount.TunnelDown

// why explains why a selector uses the direct path.
func (s *Site) why(v *server) string {
	switch cause := v.selector.cause; {
	case s.down || cause == causeNone:
		return whyDown
	case cause == causeHost && v.hostFault != nil:
		return v.hostFault.Error()
	case cause == causeUnreachable:
		return "connections through the tunnel " + v.failure
	}
	return fmt.Sprintf("the tunnel was down, and must first stay up for %v", v.selector.holdDown)
}

// Problem describes the first server that the site cannot adopt, in words that follow the site's name. It returns ""
// if there is none, or the site is nil. An outage of the tunnel does not count.
func (s *Site) Problem() string {
	if s == nil {
		return ""
	}
	return s.summary.Load().problem
}

// Direct returns how many devices are on the direct path to any server, and the reason for the server that has the
// most. It takes no lock, and the site may be nil.
func (s *Site) Direct() (devices int, why string) {
	if s == nil {
		return 0, ""
	}
	summary := s.summary.Load()
	return summary.direct, summary.directWhy
}

// IsChanging reports whether the host's rules have yet to follow the last call of [Site.Configure]. A server that has
// fallen back to the direct path does not count. It takes no lock, and the site may be nil.
func (s *Site) IsChanging() bool { return s != nil && s.summary.Load().isChanging }

// isChanging is [Site.IsChanging] for one server. The caller holds the site's lock.
func (s *server) isChanging() bool {
	if len(s.plan.Sources) == 0 {
		return s.phase != phaseDirect
	}
	hasFallenBack := !s.selector.tunnel && s.selector.cause != causeNone
	return !hasFallenBack && !(s.phase.carries() && s.hasAppliedPlan())
}

// A summary is what a site reports to its hubs.
type summary struct {
	problem    string
	direct     int
	directWhy  string
	isChanging bool
}

// publishSummary updates the results of Problem, Direct and IsChanging. The caller holds mu.
func (s *Site) publishSummary() {
	var next summary
	all := s.status()
	most := 0
	for _, t := range all {
		next.direct += t.Direct
		// The hub gets one reason for all servers. JoinReasons prefers its first argument, so the server with the most
		// devices goes first.
		if t.Direct > most {
			most = t.Direct
			next.directWhy = waycount.JoinReasons(t.DirectWhy, next.directWhy)
		} else {
			next.directWhy = waycount.JoinReasons(next.directWhy, t.DirectWhy)
		}
	}
	if problems := slices.DeleteFunc(all, func(t status.Steering) bool { return !t.Problem }); len(problems) > 0 {
		next.problem = fmt.Sprintf("%s %v: %s", sitekeys.CannotAdopt, problems[0].Server, problems[0].Why)
		if len(problems) > 1 {
			next.problem += fmt.Sprintf(" (and %d more)", len(problems)-1)
		}
	}
	for _, v := range *s.servers.Load() {
		next.isChanging = next.isChanging || v.isChanging()
	}
	if *s.summary.Swap(&next) != next {
		s.cfg.OnProblem()
	}
}
