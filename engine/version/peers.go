package version

import (
	"fmt"
	"strings"

	"sheaf/engine/status"
)

// maxNamedPeers is how many peers a message of [CheckPeers] names. It counts the others.
const maxNamedPeers = 20

// CheckPeers fails if the running gateway, which may be nil, has peers that this program could not talk to. It warns of
// the peers whose release that gateway does not know.
func CheckPeers(running *status.Gateway) (warning string, err error) {
	if running == nil || running.Version == Number { // The same release loses no peer.
		return "", nil
	}

	var old, unknown []string
	for _, p := range running.Peers {
		switch {
		case p.About == nil:
			unknown = append(unknown, p.Name)
		case IsTooOld(p.About.Program):
			release, _, _ := strings.Cut(p.About.Program, "+")
			old = append(old, fmt.Sprintf("%s (%s)", p.Name, release))
		}
	}

	if len(unknown) > 0 {
		warning = fmt.Sprintf(
			"this program talks only to release %s or later, and the running gateway does not know the release of %s",
			OldestPeer, namePeers(unknown))
	}
	if len(old) > 0 {
		return warning, fmt.Errorf("this program would lose the tunnel to %s: first upgrade sheaf there to %s or later",
			namePeers(old), OldestPeer)
	}
	return warning, nil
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
