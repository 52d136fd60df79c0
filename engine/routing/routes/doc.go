// Package routes decides which peer an address belongs to, and keeps that answer current as peers and hubs come and go.
//
// A [Router] answers the question for each packet, and an [Editor] changes the routes in the peer registry and in the
// kernel together.
//
// [Refuse] and [Down] install and remove the fallback routes of a gateway that is not running.
//
// # Configured peers
//
// A [Roster] applies the configured peers to a running gateway, at start-up, at each reload and whenever a peer file
// changes. It first adds and removes keys, so that no later error can undo a revocation. It then starts lanes,
// and installs new routes before it deletes old ones, so that no packet escapes by the default route.
//
// # Moving between hubs
//
// At a site, [Failover] selects one hub of each group and makes the routes follow it. At a hub, a [Drainer] sends the
// sites away during a drain or a failure.
//
// A hub that has failed cannot close its connections to the broker. In split mode, the site therefore reports these
// connections to its next hub, which resets them at the broker before it forwards a new CONNECT. That is not possible
// if the site's gateway has crashed too.
//
// A hub that has lost its WAN keeps announcing an idle site. It stops when it fails to deliver a packet, or when the
// site's next keepalive is overdue.
package routes
