// Package localnet opens the sockets over which a gateway talks to other programs, such as clients, servers and
// browsers. They are the host's, unless another network has been injected.
//
// Unix sockets and vsock are not part of a network, and always belong to the host.
//
// Every connection that a gateway opens for a remote client, and that may lead to loopback, uses a Network from
// [Network.ForRemoteClients]. A [Backend] says whether its server is exempt. If the host loses an IPv4 source address,
// no packet can leave from it, so the server learns of the connections' end only through its own timers.
//
// A [Prober] makes the TCP connections with which a gateway tests a server behind a peer. Split mode completes a
// client's handshake without asking the server, so a split connection proves nothing about it. A probe is recognised by
// its source address and port, and stays in packet mode.
package localnet
