// Package wire encodes and parses what travels on a lane: the hello that each end sends first, the
// limits that both ends negotiate, the envelope of a frame, and the records between frames, such as an
// [Echo], an [Offer] or a [Note]. SPEC.md in this directory specifies every byte. That includes the
// envelope's content, which the packages engine/aggregate/codec and engine/aggregate/model implement.
//
//	Hello -> AppendHello ~~> ParseHello -> Negotiate   once for each lane
//	Frame -> AppendFrame ~~> ParseFrame                from then on
//
// All functions depend only on their input. They use no goroutine, clock, log or I/O, and do not
// allocate.
//
// # Limitations
//
//   - A frame holds at most 1 MiB (MaxFrame), and a packet 64 KiB (MaxPacket). Further constants
//     bound the fields of Limits.
//   - A frame's digest detects accidents, such as compression states that have diverged. It does not
//     protect against an attacker.
//   - The caller compresses and decompresses the literals.
package wire
