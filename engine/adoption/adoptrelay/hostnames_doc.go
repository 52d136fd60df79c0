// Package hostnames tracks the IPv4 and IPv6 addresses of host names.
//
// An address is removed only after it has been missing from successful answers for some minutes.
// A failing DNS therefore changes nothing, and neither does a DNS server that answers with a different subset of a
// name's addresses each time. The addresses are stored in a file, so they are also known if the DNS fails at start-up.
//
// The hub resolves a server's name for all its sites. An office's DNS may give the hub the broker's private address,
// while the devices get the public one. The devices would then stay beside the tunnel, so set warns if it finds only
// private addresses.
//
// # Limitations
//
//   - Go's resolver does not report TTLs, so the caller asks at a fixed [Interval].

package adoptrelay
