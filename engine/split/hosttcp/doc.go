// Package hosttcp ends the hosts' TCP connections in the gateway, for adoption and for split mode.
//
//	host's packets -- stack, or reflector and kernel --+               +-- Chooser: a connection to an adopted server
//	                                                   +-- Terminator -+
//	host's firewall -- redirect port ------------------+               +-- Carrier: any other connection
//
// The gateway decides which packets go to [Terminator.Input]. A [Terminator] makes a request of each new connection,
// and passes it to its [Handlers]. It also connects to a server from a client's address, and relays between streams.
// It does not know where a connection goes from there.
//
// The stack exchanges packets with the gateway's local ports, so a host can be behind any of them.
// The slim build has no stack, and lets the kernel end the connections instead (reflection.go).
// In either build, a firewall rule may also redirect clients to a socket (redirect.go).
package hosttcp
