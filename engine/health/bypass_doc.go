// Package bypass finds the pub-sub connections that pass beside the tunnel, in the tables of the host's kernel.
//
// A [Site] looks for those that its host makes or forwards to a remote broker. A [Hub] looks for those that
// reach its host from a site's outer address. [Scan] passes both of them the host's connections, and they
// produce the evidence for package verdict. A [Pacer] runs scans only when somebody asks, so an unwatched
// gateway spends nothing on them.
//
// # Limitations
//
//   - Only TCP counts, on the ports that the gateway knows as those of brokers.
//   - A site sees forwarded connections only if its kernel tracks them.
//   - A hub cannot tell a site's devices from other clients behind the same carrier-grade NAT.
//   - A single short connection is not reported, nor are devices that connect too rarely to be seen.

package health
