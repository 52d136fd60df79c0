// Package host is the folder of the packages that deal with the machine on which the gateway runs.
// It has no code of its own.
//
//	localnet    opens the sockets to other programs, on the host's network or an injected one
//	underlay    keeps the tunnel's sockets out of the tunnel's routes
//	hostconns   lists the connections that the kernel knows
//	hostnet     reads the interfaces, addresses and routes
//	forwarding  keeps the host forwarding between the tunnel and the named LANs
//	userspace   sets up a gateway that runs without a TUN interface or privileges
//	vm          connects the host's virtual machines to the gateway
package host
