package seal

import (
	"crypto/aes"
	"encoding/binary"
	"slices"
)

// Find searches from <= number < to for the sequence number under which a complete record decrypts. Each wrong
// guess costs one cipher block in TLS 1.3 and a full decryption in TLS 1.2, so the caller must bound the range.
// Find allocates once, and record is borrowed for the call.
func Find(k *Keys, record []byte, from, to uint64) (number uint64, ok bool) {
	var buf []byte
	opens := func(number uint64) bool {
		if buf == nil {
			buf = make([]byte, 0, len(record))
		}
		_, ok := k.Open(buf, record, number)
		return ok
	}
	if len(record) < k.Overhead() {
		return 0, false
	}
	if k.NonceLen() > 0 {
		// Many implementations use the sequence number as the explicit nonce, which RFC 5288 section 3 allows.
		if n := binary.BigEndian.Uint64(record[HeadLen:]); from <= n && n < to && opens(n) {
			return n, true
		}
	}
	for n := from; n < to; n++ {
		if k.likely(record, n) && opens(n) {
			return n, true
		}
	}
	return 0, false
}

// likely is a cheap test of whether a record could have the given sequence number. It decrypts only the last
// block, because a TLS 1.3 plaintext ends with a content type and optional zeros (RFC 8446 section 5.4). About one
// wrong number in eighty passes.
func (k *Keys) likely(record []byte, number uint64) bool {
	if !k.suite.TLS13 {
		return true
	}
	// The handshake type lies between these two.
	const (
		alert           = 21
		applicationData = 23
	)
	text := record[HeadLen : len(record)-k.TagLen()]
	off := max(0, len(text)-1) / aes.BlockSize * aes.BlockSize
	var buf [aes.BlockSize]byte
	last := buf[:len(text)-off]
	k.XOR(last, text[off:], number, nil, off)
	for _, b := range slices.Backward(last) {
		if b != 0 {
			return alert <= b && b <= applicationData
		}
	}
	return true // The whole block may be padding.
}
