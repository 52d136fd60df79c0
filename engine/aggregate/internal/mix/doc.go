// Package mix is the context-mixing model for message bodies. It needs no schema, and works on
// JSON, text lines, protobuf, CBOR and packed structs. engine/wire/MODEL.md specifies it.
//
// A cursor follows the fields of a message and keeps three sources of predictions aligned in a window of earlier
// messages: the field's previous value in this topic, its previous value in any topic, and the longest recent
// match. A decision is one arithmetic-coded bit. Bytes are coded by the first of these steps that applies:
//
//  1. One decision confirms a header that has not changed (message.go).
//  2. One decision confirms a token for which a source has been reliable (token.go).
//  3. One decision confirms a byte in the same way (gate.go).
//  4. Each bit is coded with a probability that is mixed from six hashed contexts, the
//     sources' votes and a numeric forecast (byte.go, mixer.go, number.go, trend.go). Bytes that are mostly
//     random get a quicker mixer with two contexts (light.go).
//
// The first three steps make the model fast, and the fourth compresses what is new. Random runs
// in a binary message bypass them all (noise.go).
//
// All arithmetic is on integers of a fixed size, so every CPU produces the same bytes. Every
// constant outside sizer.go is part of the wire format. The model allocates only when its
// tables change size, and when it first needs a set of weights.
//
// Limitations:
//   - All topics share the tables, so the cost of one message depends on the content of others.
//   - Checksums are not recomputed, and encodings such as base64 are not decoded.
//   - After an error the model must not be used again.
package mix
