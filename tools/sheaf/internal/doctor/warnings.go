package doctor

import (
	"cmp"
	"slices"
	"strings"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/recent"
	"sheaf/tools/sheaf/internal/view"
)

// fixAsymmetricRoute is for a hub whose UDP replies have another source address than the one that was dialed.
const fixAsymmetricRoute = `if the hub's replies leave by another interface, restart the hub with the address of the ` +
	`receiving interface, as in listen = "ADDRESS:4747"`

var fixTransport = "allow the tunnel's port for UDP, and check that the path passes packets of " + quicPacketSize +
	"; " + fixAsymmetricRoute + "; if TCP is intended, put it first in carrier"

// topicFixes has the fixes for the warnings to which the status gives none.
var topicFixes = map[view.Topic]string{
	view.TopicBilling:   "free space on that disk, and check the file's permissions and this host's clock",
	view.TopicBudget:    "see docs/lower-the-bill.md, or raise the budget",
	view.TopicTransport: fixTransport,
	view.TopicFallback:  "restore the tunnel to that peer",
	view.TopicLimits:    `see "Memory", "CPU" and "Rate limits" in docs/reference/tuning.md`,
	view.TopicSuites:    `see "Cipher suites" in docs/tls.md`,
	view.TopicGuests:    "check the guests' addresses; see docs/vm.md",
}

// topicSubjects has the topics that share a subject with doctor's own checks.
var topicSubjects = map[view.Topic]subject{
	view.TopicInterface: subjectInterface, view.TopicPeerFiles: subjectPeerFiles, view.TopicTLSServer: subjectTLSServer,
	view.TopicUpstream: subjectUpstream, view.TopicKeyLog: subjectKeyLog, view.TopicSuites: subjectTLS,
	view.TopicPeer: subjectPeer, view.TopicFallback: subjectFallback, view.TopicGuests: subjectGuests,
}

// checkWarnings reports the warnings of the running gateway's status that no earlier check has explained.
func (d *doctor) checkWarnings() {
	earlier := d.problems
	all := view.Warnings(d.running)
	for _, w := range all {
		explains := func(p problem) bool { return p.explains(w) }
		if w.Topic == view.TopicExamined || slices.ContainsFunc(earlier, explains) {
			continue
		}
		if w.Fix.IsEmpty() {
			w.Fix = advice.Plain(cmp.Or(topicFixes[w.Topic], "see the gateway's log"))
		}
		about := cmp.Or(topicSubjects[w.Topic], subject{string(w.Topic), layerOther, listed})
		d.warn(about, remedy{Text: w.Fix}, "%s", w.Text)
	}
	if len(all) == 0 {
		d.ok(subjectStatus, "the gateway's status has no warning")
	}
}

// recentCounts returns how much the running gateway's counters have grown lately, or nil.
func (d *doctor) recentCounts() recent.Counts {
	if !d.isRunning() {
		return nil
	}
	return d.running.Recent
}

// explains reports whether a finding is about the same fault as a warning. Doctor examines the files and the
// kernel's tables itself, so its words may differ from the gateway's.
func (p problem) explains(w view.Warning) bool {
	switch {
	case w.Cause == "":
		return false
	case strings.Contains(p.text.Words, w.Cause):
		return true
	case w.Topic == view.TopicInterface:
		return p.isFailure &&
			slices.Contains([]subject{subjectInterface, subjectAddress, subjectRoutes, subjectIPRules, subjectFirewall}, p.subject)
	}
	return p.isFailure && p.subject == topicSubjects[w.Topic]
}
