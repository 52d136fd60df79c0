// Package sheaf is the root of a tunnel that reduces the bandwidth of pub-sub traffic on slow
// or metered links. One gateway merges similar messages and sends only what it cannot predict, and
// the other rebuilds them. In packet mode, routed packets arrive byte for byte. In split mode, and for
// an adopted or a cloud broker, a gateway ends the TCP connections, and only their data is preserved.
// docs/guarantees.md compares the set-ups.
//
// This package contains no code. The command is in tools/sheaf, README.md introduces it, and
// docs/development/architecture.md describes its design.
//
// # Packages for other programs
//
// To embed or control a gateway:
//
//   - [sheaf/engine] runs a gateway. It has an example.
//   - [sheaf/engine/config] defines its configuration.
//   - [sheaf/engine/status] defines what it reports.
//   - [sheaf/engine/control] talks to a gateway in another process.
//   - [sheaf/tunnel] creates and loads keys, and defines the network that a gateway uses.
//
// To use the codec without a gateway:
//
//   - [sheaf/engine/aggregate] encodes packets into frames and decodes them. It has an example.
//   - [sheaf/parsers/builtin] provides the pub-sub protocols that the codec knows.
//   - [sheaf/parsers] defines how to add a protocol.
//   - [sheaf/tools/replay] measures what the codec saves on a capture. It has an example.
//   - [sheaf/pcap] reads and writes captures.
//
// All other public packages are kept for compatibility, and say so. Their released names keep
// working, but a new program needs them only for types that the packages above mention.
//
// # Importing the module
//
// The module's path is "sheaf", which the go command cannot download. Put a copy of the source beside
// your module, import the packages, and add a replace directive:
//
//	go mod edit -require=sheaf@v0.0.0 -replace=sheaf=../sheaf
//	go mod tidy
package sheaf
