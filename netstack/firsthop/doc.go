// Package firsthop is the default router of virtual machines that are attached directly to the gateway. It uses no
// network interface of the host.
//
//	guest ~ link.Link            Ethernet frames of one guest
//	          | input            check the source MAC and IP addresses         input.go
//	          |   ARP, NDP       answered here                                 arp.go, ndp.go
//	          |   to the router  ping, DHCP, DNS                               local.go, dhcp.go, dns.go
//	          |   to a guest     rejected, or queued if Config.Between is set
//	          v   anything else
//	        Router.Read          unmodified IP packets                         io.go
//	          engine             chooses the peer
//	        Router.Write         IP packets
//	          | lookup           find the guest that owns the destination      table.go
//	          v queue            bounded; never blocks                         queue.go
//	guest ~ link.Link
//
// # Links
//
// Each port is a separate point-to-point link between one guest and the router. The router uses the same MAC
// address and fe80::1 on every link. It answers ARP requests and neighbour solicitations for the whole guest
// subnet, so a guest sends all its traffic to the router and never sees another guest's broadcasts. The router
// forwards packets byte for byte in both directions, and does not even decrement the TTL. The only exception is
// that it fragments IPv4 packets that exceed the MTU and have DF clear.
//
// # Addresses
//
// Every source address in a frame, including those inside ARP, NDP and DHCP messages, must belong to the guest. A
// guest owns these addresses:
//
//   - Its configured MAC address. Without one, the source of its first frame after the hypervisor connects.
//   - Its configured IP addresses.
//   - One leased IPv4 address, if none is configured. The guest gets it by DHCP or by using a free
//     address. The lease lasts while the port is plugged in.
//   - SLAAC addresses, if no IPv6 address is configured and the prefix is a /64. The address derived
//     from its MAC address is reserved for it. It claims any other free address by probing or using
//     it (first come, first served: RFC 6620). Privacy addresses (RFC 8981) and stable opaque
//     addresses (RFC 7217), the default on many systems, depend on this.
//   - Any link-local address except the router's, but only for traffic to the router.
//
// A configured address is taken away from any guest that has leased or claimed it. A later port of the same name
// inherits the other addresses (succession.go), and Config.LeaseFile carries them across a restart.
//
// # Isolation between guests
//
// Outbound packets stay in the guest's own link until the engine reads them, and ports take turns of one batch
// each, so a flooding guest slows down only itself. A guest that stops receiving fills only its own queue, and no
// single sender can use all of that queue's memory. The router sends at most one reply per frame and rate-limits
// ICMP errors. It limits DNS queries and connections per guest and in total. A link that fails or reconnects does
// not affect other ports.
//
// # Limitations
//
//   - There is no DHCPv6. Guests use SLAAC or static IPv6 addresses.
//   - Ports have no VLANs. Tagged frames are dropped, including those with only a priority tag.
//   - Multicast and broadcast, including mDNS, are not forwarded. Packets from or to link-local
//     addresses are dropped unless they are for the router.
//   - Fragments addressed to the router are not reassembled.
//   - DNS over TCP is served only at the router's global addresses. The DNS relay has no cache,
//     and passes truncated responses on as they are.
//   - IPv4 header checksums and transport checksums of forwarded packets are not verified.
package firsthop
