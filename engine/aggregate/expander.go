package aggregate

import (
	"errors"
	"fmt"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// ErrFrame reports a frame that is malformed or that does not match the receiver's state. None of its packets are
// delivered, and the epoch is over.
var ErrFrame = codec.ErrFrame

// ErrLimit reports a frame that exceeds the negotiated limits. It matches [ErrFrame].
var ErrLimit = codec.ErrLimit

// ErrDigest reports that a frame's rebuilt packets differ from the originals. It matches [ErrFrame].
var ErrDigest = fmt.Errorf("%w: digest mismatch", ErrFrame)

// An Expander decodes the frames of one direction of a lane into the original packets, byte for byte. It must not
// be used concurrently with itself or with the Merger of its Lane.
type Expander struct {
	decoder *codec.Decoder
	merger  *Merger // merger encodes the other direction, and predicts from the packets decoded here.
	packets [][]byte
	broken  error

	literalCost float64 // literalCost is the size of the current frame's literals after and before compression.

	trace    *frametrace.Frame // trace is nil unless the Observer is a traceObserver.
	shortcut *shortcut         // shortcut is nil without SkipDecoding.
}

// Expand decodes the frame at the start of b, and returns its packets and its length n. The packets are borrowed
// until the next call. Each frame must be passed exactly once, in the order of writing.
//
// If b holds only part of a frame, the error is wire.ErrShort, and the caller should try again with more. Any
// other error ends the epoch: no packets are delivered, every later call returns the same error, and both ends
// must start again with a new Lane.
func (x *Expander) Expand(b []byte) (packets [][]byte, n int, err error) {
	if x.broken != nil {
		return nil, 0, x.broken
	}

	f, n, err := wire.ParseFrame(b)
	if errors.Is(err, wire.ErrShort) {
		return nil, 0, err
	}
	if err == nil {
		err = x.expand(f)
	}
	if err != nil {
		x.broken = err
		return nil, 0, err
	}

	if x.trace != nil {
		x.traceSizes(b[:n], f)
	}
	return x.packets, n, nil
}

func (x *Expander) expand(f wire.Frame) error {
	if x.shortcut != nil {
		return x.skip(f)
	}

	r, err := x.rebuild(f)
	if err != nil {
		return err
	}
	return x.accept(r, f.Digest)
}

// rebuild decompresses a frame's literals and decodes its packets.
func (x *Expander) rebuild(f wire.Frame) (codec.Rebuilt, error) {
	x.literalCost = 1
	if f.Coding == 0 {
		return x.decoder.Decode(f.Control, f.Literals)
	}

	pool := x.merger.literals.pool
	d := pool.decoders.get(pool)
	if d == nil {
		d = new(decompressor)
	}
	literals, err := d.decompress(f)
	if err != nil {
		return codec.Rebuilt{}, err
	}
	defer pool.decoders.put(pool, d) // A decompressor that has failed is not lent to another lane.

	x.literalCost = float64(len(f.Literals)) / float64(max(len(literals), 1))
	return x.decoder.Decode(f.Control, literals)
}

// accept verifies the digest, collects the packets, and updates the state of the other direction.
func (x *Expander) accept(r codec.Rebuilt, digest wire.Digest) error {
	if r.Digest != digest {
		return fmt.Errorf("%w: %08x, expected %08x", ErrDigest, r.Digest, digest)
	}

	clear(x.packets) // Stale entries would keep an outgrown buffer alive.
	x.packets = x.packets[:0]
	start := 0
	for _, end := range r.Ends {
		x.packets = append(x.packets, r.Packets[start:end:end])
		start = end
	}

	x.informMerger()
	return nil
}

// informMerger updates the state of the other direction after a frame.
func (x *Expander) informMerger() {
	x.merger.learn(x.decoder)
	if x.merger.cfg.Interactive {
		x.merger.hear(x.packets)
	}
	if t := x.merger.cfg.TLS; t != nil {
		t.Acknowledged(x.decoder.Acked())
	}
}

// Streams calls yield with each TCP flow received from the peer and the sequence number after its last byte, in
// the order of their contexts. Closed connections are included, because a context does not record the end of its
// flow.
func (x *Expander) Streams(yield func(key parsers.FlowKey, next uint32)) { x.decoder.Streams(yield) }
