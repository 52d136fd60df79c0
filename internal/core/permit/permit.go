// Package permit says how to let a peer reach a server at this gateway's end. Doctor and the verdicts share it.
package permit

import (
	"fmt"

	"sheaf/internal/base/usertext"
)

// Fix returns a sentence, and the command for this host that completes it. The server is an entry for reach, and
// isSite is true if this gateway is the peer's hub. The command never applies to other peers.
func Fix(server, peer string, isSite bool) (fix, command string) {
	if isSite {
		return "if this site should use that server, run", "sudo sheaf set --site " + usertext.ShellQuote(peer) + " " + usertext.ShellQuote("reach+="+server)
	}
	const edit = `if the peer should use that server, add "%v" to reach of the peer %q in this gateway's files (without that key, write reach = ["local", "%[1]v"]), and run`
	return fmt.Sprintf(edit, server, peer), "sudo sheaf reload"
}
