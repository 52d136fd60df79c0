package health

import "sheaf/internal/base/advice"

// ReachFix says how to let a peer reach a server at this gateway's end. It returns a sentence, and the command for this
// host that completes it. The server is an entry for reach, and isSite is true if this gateway is the peer's hub.
// The command never applies to other peers.
func ReachFix(server, peer string, isSite bool) (fix advice.Text, command advice.Command) {
	if isSite {
		return advice.Plain("if this site should use that server, run"),
			advice.Here("sudo sheaf set --site", peer, "reach+="+server)
	}
	const edit = `if the peer should use that server, add "%v" to reach of the peer %q in this gateway's files (without that key, write reach = ["local", "%[1]v"]), and run`
	return advice.Textf(edit, server, peer), advice.Here("sudo sheaf reload")
}
