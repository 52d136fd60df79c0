// Package deserted ends a hub's connections to an adopted server once their devices have fallen back to the direct path.
// Such a connection would keep its share of a shared subscription, and its will would follow the device's new login.
//
// A silent site may only be in a gap, which its connections must outlast. Before a site falls back, however, it probes
// the direct path (package pathrace): it connects to the server, sends nothing, and closes after a grace period.
// A hub on the server's host can see that socket:
//
//  1. While a site with adopted connections owes an answer or a heartbeat, the hub lists the server's sockets.
//     It lists none otherwise.
//  2. It follows the unused sockets that come from the address of that site's tunnel.
//  3. A carrier's NAT can give that address to other sites too. The hub pings them all, and clears those that
//     answer.
//  4. A socket counts as a probe only if the client has closed it unused, at the age at which a site does that.
//     A neighbour's slow handshake ends with bytes, and a probe that meets a gap ends late or never.
//     If the server closes first, the kernel keeps the socket, and still shows when the client closes.
//  5. Once it has seen as many probes as there are suspects, the hub resets the connections of the silent sites.
//     The site resets its devices at about that time, so their wills precede their new logins.
//
// # Limitations
//
// In these cases, the connections linger until they time out:
//
//   - The server's sockets are not in the hub's network namespace, or the hub does not run on Linux.
//   - The direct path has another public address than the tunnel, for example one of the other IP version.
//   - The site owes nothing yet when its probe ends. That happens if its devices only publish, because the site then
//     notices the outage long before its heartbeat is due.
//   - The site keeps a connection that has no direct path. It then makes no probe that the hub would count.
//   - The site's gateway has crashed, or its probe has lost a SYN or a FIN.
//   - The server resets an unused connection within the grace period, closes it before the hub has listed it, or defers
//     accepting it until it has bytes. The hub lists the sockets about once a second.
//   - Another site at the same address has lately gone silent, and has made no probe.
//   - More than 64 sites at that address are idle.
//
// There are three further limits:
//
//   - A neighbour that is no site of this hub passes for a silent site if it closes an unused connection at a
//     probe's age.
//   - The hub resets all of a site's open connections to the server, and relies on the site to hide its probe if it
//     keeps some.
//   - If a device connects again before the probe has ended, its will can still follow its new login.
package deserted
