// Package fleet groups the packages with which a hub adds, configures and removes its sites.
//
//	refusal   keeps the packets for a subnet without a peer from leaving unencrypted
//	enrol     makes a site a peer in exchange for a token
//	settings  takes the hub's settings to its sites
//	peerdir   follows the directory of peer files
package fleet
