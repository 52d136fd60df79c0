// Package datapath groups the packages through which the hosts' packets and bytes pass.
//
// Towards a peer:
//
//	lane        runs the codec on a connection
//	fairqueue   holds the packets that wait for a lane
//	split       carries TCP connections as streams
//	tlskeys     collects the session keys with which a lane decrypts TLS
//	prefixmap   translates a peer's subnets
//	limit       bounds what one peer can cost
//	icmplimit   bounds the ICMP errors with which packets are answered
//	lanestatus  counts what a lane does
//	topics      counts the topics that a lane receives
//
// Towards the hosts:
//
//	hosttcp     ends the hosts' TCP connections in the gateway
//	reflector   lets the kernel end them in the slim build
//	userspace   serves hosts without a TUN interface
//	vm          serves virtual machines
package datapath
