package recordcipher

import (
	"crypto/hkdf"
	"encoding/binary"
)

// traffic derives the write key and write IV from a traffic secret (RFC 8446 section 7.3). The caller owns the
// results.
func (p *Suite) traffic(secret []byte) (key, iv []byte, err error) {
	if key, err = p.Expand(secret, "key", p.keyLen); err != nil {
		return nil, nil, err
	}
	iv, err = p.Expand(secret, "iv", nonceLen)
	return key, iv, err
}

// NextSecret returns the traffic secret that follows a KeyUpdate (RFC 8446 section 7.2). The caller owns it.
// In TLS 1.2 the error is ErrNoUpdate.
func (p *Suite) NextSecret(secret []byte) ([]byte, error) {
	if !p.TLS13 {
		return nil, ErrNoUpdate
	}
	return p.Expand(secret, "traffic upd", p.Hash().Size())
}

// Expand is HKDF-Expand-Label without a context (RFC 8446 section 7.1).
func (p *Suite) Expand(secret []byte, label string, length int) ([]byte, error) {
	const prefix = "tls13 "
	info := binary.BigEndian.AppendUint16(nil, uint16(length))
	info = append(info, byte(len(prefix)+len(label)))
	info = append(info, prefix...)
	info = append(info, label...)
	info = append(info, 0) // the length of the context
	return hkdf.Expand(p.Hash, secret, string(info), length)
}
