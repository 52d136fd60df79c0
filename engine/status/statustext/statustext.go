// Package statustext words the parts of a gateway's status that both the commands and the status page show, so that
// they agree. Its texts may quote a peer, and the caller escapes them.
package statustext

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
)

// DownReason explains in one line why a peer is not up.
func DownReason(p *status.Peer) string {
	switch {
	case p.Standby():
		return "another hub of its group is in use"
	case p.Error != "":
		return strings.ReplaceAll(p.Error, "\n", "; ")
	case p.Endpoint == "":
		return "waiting for the peer to connect"
	}
	return "no answer yet"
}

// WindowCaution returns the sentences that accompany a window of split mode, or nil if that is too short to matter.
func WindowCaution(window time.Duration) []string {
	const harmless = 200 * time.Millisecond // Common clients allow a second or more for an answer.
	if window <= harmless {
		return nil
	}
	return []string{
		fmt.Sprintf("Every message can be up to %v late, also a request at QoS 0.", window),
		"List the topics that cannot wait in split.urgent.",
	}
}

// Fix returns a verdict's fix, followed by its command unless the fix quotes it.
func Fix(v status.Verdict) advice.Text {
	fix := advice.FromStatus(v.Fix, v.Commands)
	fix.Kind = cmp.Or(v.Kind, fix.Kind)
	if v.Command == "" || strings.Contains(v.Fix, `"`+v.Command+`"`) {
		return fix
	}
	return advice.Textf("%s: %s", fix, advice.Here(v.Command))
}

// Way returns the words that follow a number of devices: the way that they take, and the reason.
func Way(c status.WayCount) string {
	if c.Why == "" {
		return waycount.Phrase(c.Way)
	}
	return waycount.Phrase(c.Way) + ", because " + c.Why
}

// saveMore introduces each remedy.
const saveMore = "to save more: "

// Cure says what would move devices to a cheaper way. It is empty for the cheapest way.
func Cure(c status.WayCount) advice.Text {
	if c.Cure == "" {
		return advice.Text{}
	}
	return advice.Textf(saveMore+"%s", advice.FromStatus(c.Cure, c.Commands))
}

// Command returns a line that the user can paste. A comment names the host if that is not the gateway's.
func Command(c status.Command) advice.Text {
	if c.On == "" {
		return advice.Textf("%s", advice.Command(c))
	}
	return advice.Textf("%s    # on %s", advice.Command(c), c.On)
}

// NoPeers tells the user of a gateway without peers how to add one.
func NoPeers() advice.Text {
	return advice.Textf(`The gateway has no peers. Add one with "%s" or "%s".`,
		advice.Here("sheaf invite NAME"), advice.Here("sheaf peer add NAME"))
}

// ReplicaScope says what the figures of a hub with other replicas cover.
func ReplicaScope(otherReplicas int) string {
	return fmt.Sprintf("this hub is one of %d replicas, and sees only its own sites and traffic", otherReplicas+1)
}
