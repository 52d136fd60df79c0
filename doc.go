// Package sheaf is the root of a tunnel that reduces the bandwidth of pub-sub traffic on slow
// or metered links. One gateway merges similar packets into frames, and the other rebuilds them
// byte for byte. This package contains no code. The main packages are:
//
//	tools/sheaf       the command
//	engine            the gateway
//	engine/aggregate  the codec, which turns packets into frames and back
//	engine/wire       the wire format, specified in SPEC.md
//	tunnel            keys, transports and connections
//	netstack          the TUN interface and the userspace TCP/IP stack
//	parsers           IP packets and the messages in them
//	pcap              capture files
//
// README.md introduces the program, and docs/architecture.md describes its design.
package sheaf
