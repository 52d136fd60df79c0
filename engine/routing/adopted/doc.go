// Package adopted connects the packages of engine/adoption, which know no peers, to the gateway's peers and routes.
//
// At a site, a [Steering] gives package steer its hubs, its ports and its survey of the host. It opens a device's
// connection to an adopted server as a leg, on one of the two paths between which package pathrace chooses:
//
//	Tunnel --+-- keyless, if the hub signs for the server -- stream of split mode --+-- hub
//	         '-- packetleg, if split mode does not carry the connection ------------'
//	Direct ----- socket of the site's host -------------------------------------------- server
//
// At a hub, [NewRelay] and [NewDesertionWatcher] give packages adoptrelay and deserted their sites.
package adopted
