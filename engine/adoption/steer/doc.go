// Package steer installs the policy rules with which a site's host routes the connections to adopted servers into the
// gateway. To give a server or a subnet back means to remove its rules, so that its packets take the host's own routes.
//
// A [Site] takes each server through these phases:
//
//	direct ---> entering ---> tunnel ---> leaving ---> direct
//
// A server enters when the gateway starts, or else once the tunnel is up (start.go). The gateway then ends each
// connection, and package pathrace chooses its path (races.go).
// The server leaves only when the hub gives it back, the gateway stops for good, or the host cannot steer it.
//
// A slim gateway cannot end the connections while its firewall blocks its port. Their packets then enter the tunnel as
// they are, and the selector (selector.go), a state machine without I/O, makes a server leave while that does not work.
//
// A connection cannot follow a change of phase, because the server would see another address. It is therefore reset:
//
//   - While entering, the host already sends the server's packets to the gateway. The gateway prompts the client of
//     each connection that the kernel knows to send a segment, and answers every segment of an unknown connection
//     with a reset. It first resets the server's end, along the connection's old route (oldconns.go).
//   - While leaving, the gateway resets the connections that it has carried (flows.go). The host's rules stay a
//     little longer, because strict rp_filter would drop the resets otherwise.
//
// plan.go determines which servers and subnets a site cannot adopt, and their path is left alone.
// A subnet is also given back for a while (suspension.go) if the firewall drops its packets (arrivals.go)
// or the replies (handshakes.go). containers.go adds the networks of the host's own containers.
// All servers are given back while the gateway is stuck (watchdog.go). overrides.go reports the clients whose packets
// another program's policy rule diverts from the gateway.
//
// access.go limits the direct path to what the host's firewall and marks permit each device. private.go keeps
// unencrypted bytes for a private address off that path, also while the gateway is stopped.
//
// Virtual machines that are attached to the gateway need no policy rules (guests.go).
// Those without a direct path use the tunnel even in the direct phase.
//
// # Handshakes
//
// No planned step resets a connection before it has settled, because some clients give up for good if they are reset in
// their handshakes. A connection has settled once it has been open for 1.5 s and six round trips.
//
//   - Before a server enters, the site waits up to 15 s until all direct connections have settled (lull.go).
//     Each one that has not is deferred: it stays direct, and is moved later (deferrals.go). That includes the
//     connections that open while the rules change (grace.go).
//   - Before a stop, a restart, a give-back, or a change of who terminates TLS, the gateway takes no new connection for
//     up to 8 s, until those that it carries have settled (quiesce.go). A hub that stops waits in the same way, but
//     only for the connections of split mode.
//
// # Starts and new settings
//
// A planned restart changes no phase and resets nothing (restart.go). The rules stay, so the devices' packets wait in
// the TUN interface. The new process then treats its configuration like new settings.
//
// After any other start, the site takes new connections at once, unless a device has connected directly meanwhile.
// In that case, it waits until it has reached its hub, and then resets the direct connections to move them into the
// tunnel. A client that still awaits its SYN-ACK is moved without a reset if it has NAT, and otherwise counts as
// connected (directconns.go). If it is a program on this host, the start does not wait for it.
// The rules of a gateway that has crashed stay until its next start or sheaf down, but they steer nothing.
//
// New settings can make the tunnel reconnect. The site steers a new server, or a subnet that overlaps no confirmed
// subnet, only once it has reached a hub with those settings.
//
// # Containers
//
// A site treats the containers on its own host as that host's programs. It recognises their bridges by the default
// names, such as docker0 and the br- bridges of Compose, and follows them as they come and go. This relies on the
// runtime's own NAT rule, which gives the containers the site's tunnel address. If a network lacks that rule, or the
// firewall does not forward it to the tunnel, its containers keep the direct path.
//
// # Firewalls that the site cannot read
//
// A site reads its firewall's rules to see whether the devices' packets can reach the tunnel. That is not possible with
// the legacy iptables, in the container image, which has no nft, or with rules that are too complex. The site therefore
// also watches whether the devices' packets reach the gateway. If a device keeps sending and nothing arrives, its
// subnet returns to the direct path within about 10 s, and set adopt+= waits for that result.
//
// # What keeps its direct path
//
// If the host blocks a private server (private.go), a subnet that has once been steered has no path in these cases.
//
//   - All servers, if the site runs in userspace mode, or its kernel lacks policy rules. Attached guests are an
//     exception.
//   - A server whose address is the site's own, is in its LAN, or is in another peer's subnets.
//   - A server with the address and port of the tunnel's own endpoint.
//   - An address of a server, if the hub accepts no address of that IP version from this site.
//   - A subnet that the site's firewall does not forward to the tunnel, or that the site's reach excludes, until a few
//     seconds after that is corrected.
//   - A subnet whose packets do not reach the gateway, or whose TCP handshakes do not complete. The latter happens if
//     the firewall checks reverse paths without ports. This lasts an hour at first, and up to a day if the subnet keeps
//     failing.
//   - A whole subnet, if the firewall blocks one device from the server on every path, and no other device of that
//     subnet is active.
//
// # Limitations
//
//   - A process that is frozen as a whole keeps its rules.
//   - If the kernel does not track connections, another host's direct connection is reset
//     only when that host next sends.
//   - A gateway that is killed resets nothing. Its next start resets the lost connections, and needs the rules for up
//     to 2 s to do so, even if the tunnel is down. A direct connection is reset too if it sends any segment in that
//     time, or if it has no NAT and so looks like a lost one.
//   - The server keeps its end of a direct connection that is reset, if a firewall mark may have chosen its route,
//     or the kernel does not allow TCP_REPAIR. The same holds if a NAT rule has given the connection an address that
//     its outgoing interface lacks, or the client sleeps from one start of the gateway until the next. After a crash,
//     the server also keeps the connections without NAT, unless they have a public IPv6 address.
//   - A start cannot tell whether a device's young attempt without NAT will be answered, so it waits as for a direct
//     connection. The devices that connect directly meanwhile are reset once more.
//   - A direct connection that has not settled is reset anyway if it cannot be deferred. That happens to guests, to the
//     source port 65535, and beyond 64 such connections. It also happens if the kernel does not list it. One that opens
//     in the milliseconds in which the rules change also needs ctnetlink, a NAT that keeps its port, and a firewall
//     without a redirect for the slim build.
//   - To move a deferred program on this host, the site exempts the gateway's own direct connections for 2 s. Those
//     count towards the same 64, and further ones are reset.
//   - A program on this host that connects just as a server leaves can get the tunnel address, and then fails at its
//     connect timeout unless the host masquerades it. Over IPv6, that includes the wait for the handshakes.
//   - A device has no direct path if its own packet has no route to the server. A site follows up to eight routes to
//     each server that differ from the router's own.
//   - A slim gateway without free file descriptors cannot choose a path for each connection. If the tunnel fails, it
//     resets all devices together to move them to the direct path.
package steer
