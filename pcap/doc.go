// Package pcap reads the IP packets in network captures. It also writes IP packets to captures, optionally with
// TLS session keys.
//
// Reading has these stages:
//
//	io.Reader -> decompress gzip or zstd, detected from the first bytes
//	          -> parse classic pcap or pcapng, detected from the first four bytes
//	          -> records: number, time, interface, captured bytes
//	          -> strip the link layer, and trim the IP packet to its length
//	          -> Packet, or the reason for skipping the record
//
// [Reader.Next] returns every record in file order. A record without a usable IP packet has a [SkipReason]. The
// number of records therefore matches other capture tools, and the caller can report what was skipped and why.
// Damage to the file itself, such as truncation or an impossible length, is returned once as a [FileError], after
// all records before it. The reader does not try to resynchronise.
//
// A packet is returned as it was on the wire, without validating its checksums, options or lengths. Only the link
// layer, Ethernet padding and the frame check sequence are removed.
//
// On Linux, [Listen] returns the same records live from a network interface.
//
// # Formats
//
//   - pcap, in both byte orders, with microseconds or nanoseconds, and the modified format of Alexey Kuznetzov
//     (magic a1b2cd34, longer record headers).
//   - pcapng, with any number of sections and interfaces, both byte orders, enhanced, simple and obsolete packet
//     blocks, if_tsresol and if_tsoffset. [Reader.KeyLog] gives access to the TLS key logs in Decryption Secrets
//     Blocks.
//   - Either format compressed with gzip, in one or several members, or with zstd.
//
// # Link types
//
// Ethernet, raw IP, BSD loopback (NULL, LOOP), Linux cooked v1 and v2, IEEE 802.11 (bare, or after radiotap or
// PPI), PPP (bare, in HDLC-like framing, with a direction byte, or over Ethernet), Cisco HDLC, Frame Relay, Linux
// netfilter log (NFLOG) and macOS PKTAP. After an EtherType, any stack of VLAN tags (802.1Q, 802.1ad), MPLS labels
// and PPPoE sessions is removed. The outermost IP packet is returned, so IP tunnels such as GRE and VXLAN stay
// intact.
//
// # Limits
//
//   - Memory use does not depend on the size of the capture. It is a few 64 KiB buffers, the zstd window (at
//     most 128 MiB) and one record.
//   - A record may have 256 KiB, or the capture's snapshot length if that is larger, up to 1 MiB. A longer
//     record counts as damage.
//   - A Decryption Secrets Block may have 64 MiB, and is held in memory while it is read and used. Secrets other
//     than TLS key logs are skipped.
//   - Packets beyond the IP size limit (65,535 bytes, or 65,575 for IPv6) are skipped. These are jumbograms and
//     oversized segmentation offload packets.
//   - A pcapng section may describe 65,536 interfaces.
//   - These are skipped with a reason: encrypted, fragmented and aggregated (A-MSDU) 802.11 frames, compressed
//     and multilink PPP, MPLS pseudowires, MACsec, and provider backbone bridging.
//   - A classic pcap file with an unsupported link type fails at once with a [LinkTypeError]. In pcapng, only
//     the packets of that interface are skipped.
//   - Simple packet blocks have no timestamp, so their Time is zero.
//   - A Reader is not safe for concurrent use.
package pcap
