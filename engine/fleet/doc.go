// Package fleet is the folder of the packages with which a hub adds, configures and removes its sites.
// Its own functions serve the commands that change a hub's peers and invitations, whether or not the gateway runs.
//
//	enrol         makes a site a peer in exchange for a token
//	peerdir       follows the directory of peer files
//	settings      takes the hub's settings to its sites
//	siteidentity  keeps the client certificates with which a hub connects to a broker for its sites
//	replica       coordinates the gateways and commands that share a hub's files
//	refusal       keeps the packets for a subnet without a peer from leaving unencrypted
package fleet
