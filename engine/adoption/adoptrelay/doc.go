// Package adoptrelay is a hub's side of adoption. It turns the adopt key into addresses for each site, and
// connects the sites' devices to those servers.
//
//	adopt key -- entry -- nameTable -- targets -- grants of a Site -- settings of that site
//	                                                 |
//	device ~~ tunnel ~~ inbound filter -- stack -- socket of the hub -- server
//
// A connection takes these steps:
//
//  1. [Hub.Assign] gives a [Site] a grant for each address of its entries. The site's settings list the same addresses.
//  2. The inbound path admits the packets that a grant covers. If the server is at one of the hub's own addresses and
//     has no certificate, they go to the host as they are. Otherwise [Hub.Divert] takes them into a TCP/IP stack.
//     A stream of split mode needs no stack, and goes to [Hub.RelayStream].
//  3. The hub connects to the server from its own address, and only then answers the device. It thereby needs no
//     forwarding, no firewall rule and no route back. If that connection fails, the site sees the failure and uses
//     the direct path. With the key device_addresses, the hub connects to a server on its own host from the device's
//     address instead. That connection passes through the stack of split mode and the host's firewall.
//  4. If the hub has the server's certificate, a [tlsterm.StandIn] terminates the TLS, or signs for a site that does.
//
// A grant ends [HandoverTime] after the site has been told to give its server back, or at once if the site is removed.
//
// The hub never dials a loopback address, whose listener and clients a broker may trust.
//
// # Host names
//
// The hub tracks the IPv4 and IPv6 addresses of the servers' names (nametable.go). Go's resolver does not report TTLs,
// so the hub asks at a fixed interval.
//
// An address is removed only after it has been missing from successful answers for some minutes.
// A failing DNS therefore changes nothing, and neither does a DNS server that answers with a different subset of a
// name's addresses each time. The addresses are stored in a file, so they are also known if the DNS fails at start-up.
//
// The hub resolves a server's name for all its sites. An office's DNS may give the hub the broker's private address,
// while the devices get the public one. The devices would then stay beside the tunnel, so set warns if it finds only
// private addresses.
//
// # The test of the devices' addresses
//
// A policy rule, a bound interface or a proxy's list of addresses can turn a device's address away, and the firewall's
// rules show none of those. Before set turns device_addresses on, the running hub must therefore complete a TLS
// handshake with the broker from the addresses of connected sites. It uses the first address of up to four subnets, and
// one tunnel address. If the test fails or no site is connected, the hub keeps its own address. While the key is on,
// doctor repeats the test, and warns if only the hub's own address gets in.
//
// # Limitations
//
//   - Without device_addresses, a relayed server sees all devices at one address of the hub.
//   - Relayed connections end with the gateway, unless it restarts (resume.go).
//   - The slim build has no stack. It therefore serves only the host's own addresses.
//   - With device_addresses, a device whose address the broker or its firewall refuses takes the direct path, because
//     the hub does not try its own address instead.
//   - If the broker drops bytes for about a minute, the hub resets its connection, and the bytes that were waiting are
//     lost. A broker under gVisor can do that when it stops reading, instead of closing its TCP window.
package adoptrelay
