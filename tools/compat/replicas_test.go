package compat

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/internal/testbed/porttest"
)

// replicaConfig takes the shared directory. Replicas reload together only if their files have the same text.
const replicaConfig = `key = "%[1]s/hub.key"
control = "hub.sock"
listen = "127.0.0.1:0"
peers_dir = "%[1]s/peers"
state_file = "state"
terminate = { prefixes = ["10.2.0.10"], map = { "10.2.0.10:1883" = %[2]q } }
enrol = { directory = "%[1]s/invitations", endpoint = "127.0.0.1:4747", pool = "10.98.0.0/16", routes = "10.2.0.0/24" }
`

// checkReplicas runs the builds as replicas of one hub. Each must act on the other's notes: a heartbeat, the arrival
// of a site, and a request to reload. A note that is not understood ends the test with the replica's log.
func checkReplicas(t *testing.T, old, next *build) []string {
	for _, h := range handovers(old, next) {
		f := newFleet(t, old, next)
		first, second := f.newReplicaHost(t), f.newReplicaHost(t)
		reader, writer := first.start(t, h.reader, "hub"), second.start(t, h.writer, "hub")
		for _, g := range []*gateway{reader, writer} {
			g.await(t, func(s status) bool { return s.OtherReplicas == 1 })
		}
		f.requireFormat(t, "invitations/replicas/[^.]*", 1)

		// The site's first process stays connected, so only the note can tell the reader of the move.
		first.edit(t, "site", f.listen, reader.status(t).Listen)
		second.edit(t, "site", f.listen, writer.status(t).Listen)
		before, err := first.connect(t, h.reader)
		must(t, err)
		after := second.start(t, h.writer, "site")
		reader.await(t, func(status) bool { return strings.Contains(reader.log.String(), "moved to another replica") })
		before.stop()
		after.stop()

		added := fmt.Sprintf("peer = [{ name = \"added\", fingerprint = %q, allowed = \"10.97.0.1\" }]\n", old.keygen(t, f.path("added.key")))
		first.extend(t, "hub", added)
		second.extend(t, "hub", added)
		_, err = writer.sheaf("reload", "--control", writer.control)
		must(t, err)
		f.requireFormat(t, "invitations/reload", 1)
		reader.await(t, func(s status) bool { return len(s.Peers) == 2 })
		reader.stop()
		writer.stop()
	}
	return nil
}

// newReplicaHost returns a directory with the files for a replica of the fleet's hub, and for a copy of its site.
func (f *fleet) newReplicaHost(t *testing.T) *pair {
	p := &pair{dir: t.TempDir(), entry: porttest.Free(t)}
	writeFile(t, p.dir, "hub.toml", fmt.Sprintf(replicaConfig, f.dir, f.server))
	writeFile(t, p.dir, "site.key", readFile(t, f.path("site.key")))
	writeFile(t, p.dir, "site.toml", readFile(t, f.path("site.toml")))
	p.edit(t, "site", f.entry, p.entry)
	return p
}
