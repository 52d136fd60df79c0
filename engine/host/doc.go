// Package host groups the packages that deal with the machine on which the gateway runs.
//
//	hostconns  lists the kernel's TCP connections
//	hostnet    judges whether a route fits beside the host's networks
//	localnet   opens the sockets to other programs, on the host's network or an injected one
//	underlay   keeps the tunnel's sockets out of the tunnel's routes
//	flash      places files on a router's flash memory
//	tabledir   lists a directory with one file for each peer or VM port
package host
