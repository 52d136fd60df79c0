// Package ip parses the headers of IP packets. The router, the ICMP error generator, capture replay and the codec
// all use it, so that they agree on where the headers end.
//
// Parse skips IPv4 options and IPv6 extension headers (RFC 8200 section 4) to find the transport header, its
// protocol and the addresses. ParseShallow stops earlier, where the codec must not look further.
//
// Limitations:
//   - The content of IPv4 options and extension headers is ignored, so the length of a jumbogram (RFC 2675) and
//     the final destination of a source route are unknown.
//   - An authentication header is skipped only in IPv6, where it is an extension header. In IPv4 it counts as
//     payload. It is never verified.
//   - ESP, mobility, HIP and shim6 headers count as payload.
package ip
