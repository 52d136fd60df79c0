package purge

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"sheaf/engine/fleet/replica"
	"sheaf/tools/sheaf/internal/base/machine"
)

// replicaProbe is the time in which a running replica answers a new heartbeat several times.
const replicaProbe = 6 * time.Second

// hasReplicas reports whether a running replica uses the files of a hub that has been stopped on this host. Only an
// answer to a heartbeat tells such a replica from a crashed one.
func hasReplicas(ctx context.Context, g *machine.Gateway) bool {
	if !g.HasHeartbeats() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, replicaProbe)
	defer cancel()
	member := replica.NewMember(replica.DirOf(g.Config), slog.New(slog.DiscardHandler))
	member.Run(ctx)
	return member.Others() > 0
}

// isReplica reports whether a process with the gateway's configuration is a replica in another network namespace.
func isReplica(g *machine.Gateway, pid int) bool {
	theirs, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	ours, _ := os.Readlink("/proc/thread-self/ns/net")
	return theirs != ours && g.HasHeartbeats()
}
