package engine

import (
	"fmt"
	"strings"

	"sheaf/engine/version"
)

// maxNamedPeers is how many peers a message of [Check] names. It counts the others.
const maxNamedPeers = 20

// releases fails if the running gateway has peers that this program could not talk to. It warns of the peers whose
// release that gateway does not know.
func (c *rehearsal) releases() error {
	if c.running == nil || c.running.Version == version.Number { // The same release loses no peer.
		return nil
	}

	var old, unknown []string
	for _, p := range c.running.Peers {
		switch {
		case p.About == nil:
			unknown = append(unknown, p.Name)
		case version.IsTooOld(p.About.Program):
			release, _, _ := strings.Cut(p.About.Program, "+")
			old = append(old, fmt.Sprintf("%s (%s)", p.Name, release))
		}
	}

	if len(unknown) > 0 {
		c.warnings = append(c.warnings, fmt.Sprintf(
			"this program talks only to release %s or later, and the running gateway does not know the release of %s",
			version.OldestPeer, namePeers(unknown)))
	}
	if len(old) > 0 {
		return fmt.Errorf("this program would lose the tunnel to %s: first upgrade sheaf there to %s or later",
			namePeers(old), version.OldestPeer)
	}
	return nil
}

// namePeers returns a phrase such as "peer a" or "peers a, b and 7 more".
func namePeers(names []string) string {
	if len(names) == 1 {
		return "peer " + names[0]
	}
	if more := len(names) - maxNamedPeers; more > 0 {
		return fmt.Sprintf("peers %s and %d more", strings.Join(names[:maxNamedPeers], ", "), more)
	}
	return "peers " + strings.Join(names, ", ")
}
