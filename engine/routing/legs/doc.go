// Package legs opens a site's connections to an adopted server, on the two paths between
// which package pathrace chooses.
//
//	Tunnel --+-- keyless, if the hub signs for the server -- stream of split mode --+-- hub
//	         '-- packetleg, if split mode does not carry the connection ------------'
//	Direct ----- socket of the site's host -------------------------------------------- server
package legs
