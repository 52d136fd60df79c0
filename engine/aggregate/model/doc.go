// Package model provides the arithmetic coder for a frame's control field, and the adaptive probability models
// that it uses. Sections 3 and 5 of engine/wire/SPEC.md specify them. Package codec defines the syntax of the
// control field.
//
//	values        -> writing Coder -> control field and literal bytes
//	control field -> reading Coder -> values
//
// A Coder codes binary decisions. The models turn values into such decisions and learn their probabilities. The
// table shows typical costs in bits after about a hundred uses:
//
//	Bit      one decision                             the same again: 0.004
//	Int      a number                                 7 again: 0.02
//	Column   one field of all packets in a group,     100 as predicted: 0.002
//	         as differences from predictions
//	Members  which candidate flows are in a group     all of 100: 0.002
//	Text     bytes that do not look random            new text: 5.5 per byte
//	Body     a message, as an edit of an earlier one  a counter and a timestamp: 0.2
//
// Writing and reading use the same calls, so both ends train their models identically. A model holds nothing that
// only one end uses, and the writer keeps its search state in a Plan. The zero value of every model is untrained.
// The two ends must keep their models for a whole epoch and make the same calls in the same order.
//
// Package aggregate/internal/mix codes most bodies. Body and Text are for directions that have no memory for that
// model, and Private is for directions that isolate flows from each other.
//
// Comments on constants quote the effect of other values on testdata/recorded. That means the captures in that
// directory of the repository, except the two of random bytes (bulk and mqtt-tls), 345 kB in total.
//
// All arithmetic except Coder.Cost uses integers, so the same calls produce the same bytes on every machine. The
// package has no goroutine, clock, log or I/O, and imports only the standard library. It does not allocate once
// its buffers have grown.
//
// Limitations:
//   - A Coder does not fail, and reads zeros past the end of its input. The caller must check
//     Overrun before it trusts what it has read, and often enough to stop early.
//   - SPEC.md does not prescribe how a Plan chooses edits, so the search can be improved without
//     changing the format.
//   - A malformed control field corrupts the reader's models, which must not be used again.
//   - Text takes 0.2 µs per byte. It is meant for the few new bytes of a body, up to MaxLiterals.
//     Bytes that Noise considers random bypass it.
package model
