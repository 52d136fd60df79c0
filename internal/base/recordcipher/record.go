package recordcipher

import (
	"bytes"
	"encoding/binary"
)

// Open decrypts a complete record, including its header, with the given sequence number, and appends the inner
// plaintext to dst. In TLS 1.3 that includes the content type and padding (TLSInnerPlaintext, RFC 8446 section
// 5.2). In TLS 1.2 it is just the content. Open returns dst and false if the record is malformed or fails
// authentication.
//
// It does not allocate if dst has spare capacity for len(record) bytes. record is borrowed for the call. It may
// overlap that capacity only if the plaintext will lie exactly over the ciphertext.
func (k *Keys) Open(dst, record []byte, number uint64) (inner []byte, ok bool) {
	begin := HeadLen + k.explicit
	if len(record) < begin+k.tagLen || len(record) > HeadLen+MaxFragment ||
		int(record[3])<<8|int(record[4]) != len(record)-HeadLen {
		return dst, false
	}
	var explicit [ExplicitLen]byte
	copy(explicit[:], record[HeadLen:begin])
	k.setNonce(number, &explicit)
	aad := k.additional([3]byte(record), number, len(record)-begin-k.tagLen)
	inner, err := k.aead.Open(dst, k.nonce[:], record[begin:], aad)
	if err != nil {
		return dst, false
	}
	return inner, true
}

// Seal encrypts inner with the given sequence number and appends the record to dst. head holds the record's type
// and version. nonce is the explicit nonce, and may be nil if NonceLen is 0. The caller must bound inner, because
// neither TLS receivers nor Open accept a record body longer than MaxFragment.
//
// Seal does not allocate if dst has spare capacity for len(inner) + Overhead bytes. nonce and inner are borrowed
// for the call. inner may overlap that capacity only if the ciphertext will lie exactly over it.
func (k *Keys) Seal(dst []byte, head [3]byte, nonce *[ExplicitLen]byte, inner []byte, number uint64) []byte {
	dst = append(dst, head[0], head[1], head[2])
	dst = binary.BigEndian.AppendUint16(dst, uint16(k.explicit+len(inner)+k.tagLen))
	if k.explicit > 0 {
		dst = append(dst, nonce[:]...)
	}
	k.setNonce(number, nonce)
	return k.aead.Seal(dst, k.nonce[:], inner, k.additional(head, number, len(inner)))
}

// AppendTag appends only the authentication tag of the record that Seal would produce. It is for records whose
// ciphertext was produced in parts with XOR. It uses as much of dst's spare capacity as Seal does, and overwrites
// the bytes after the tag.
func (k *Keys) AppendTag(dst []byte, head [3]byte, nonce *[ExplicitLen]byte, inner []byte, number uint64) []byte {
	record := k.Seal(dst, head, nonce, inner, number)
	tag := record[len(record)-k.tagLen:]
	n := len(dst)
	copy(record[n:], tag)
	return record[:n+k.tagLen]
}

// additional returns the AEAD's additional data for a record with n bytes of inner plaintext. In TLS 1.3 it is the
// record header (RFC 8446 section 5.2). In TLS 1.2 it is the sequence number followed by a header with the
// plaintext's length (RFC 5246 section 6.2.3.3).
func (k *Keys) additional(head [3]byte, number uint64, n int) []byte {
	if k.suite.TLS13 {
		copy(k.aad[:], head[:])
		binary.BigEndian.PutUint16(k.aad[3:], uint16(n+k.tagLen))
		return k.aad[:HeadLen]
	}
	binary.BigEndian.PutUint64(k.aad[:], number)
	copy(k.aad[8:], head[:])
	binary.BigEndian.PutUint16(k.aad[11:], uint16(n))
	return k.aad[:]
}

// Content splits a TLS 1.3 inner plaintext into its content type and content. It returns 0 and nil if the
// plaintext is all padding.
func Content(inner []byte) (kind byte, b []byte) {
	b = bytes.TrimRight(inner, "\x00")
	if len(b) == 0 {
		return 0, nil
	}
	return b[len(b)-1], b[:len(b)-1]
}
