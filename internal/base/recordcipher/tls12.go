package recordcipher

import (
	"crypto/hmac"
	"hash"
)

const (
	// MasterLen is the length of a TLS 1.2 master secret in bytes (RFC 5246 section 8.1).
	MasterLen = 48
	// RandomLen is the length of the random value in a hello message.
	RandomLen = 32
)

// Derive12 derives the key material of both directions of a TLS 1.2 connection from its master secret and hello
// randoms (RFC 5246 section 6.3). The arguments are borrowed for the call, and the caller owns the results. The
// error is ErrSuite or ErrSecret.
func Derive12(p *Suite, master, clientRandom, serverRandom []byte) (client, server []byte, err error) {
	switch {
	case p == nil || p.TLS13:
		return nil, nil, ErrSuite
	case len(master) != MasterLen || len(clientRandom) != RandomLen || len(serverRandom) != RandomLen:
		return nil, nil, ErrSecret
	}
	seed := append([]byte("key expansion"), serverRandom...)
	seed = append(seed, clientRandom...)
	block := prf(p.Hash, master, seed, 2*p.SecretLen())
	// AEAD suites have no MAC keys.
	keys := block[:2*p.keyLen]
	ivs := block[2*p.keyLen:]
	part := func(i int) []byte {
		m := append(make([]byte, 0, p.SecretLen()), keys[i*p.keyLen:(i+1)*p.keyLen]...)
		return append(m, ivs[i*p.ivLen():(i+1)*p.ivLen()]...)
	}
	client, server = part(0), part(1)
	clear(block)
	return client, server, nil
}

// prf returns length bytes of P_hash, the TLS 1.2 PRF (RFC 5246 section 5). seed must start with the label.
func prf(h func() hash.Hash, secret, seed []byte, length int) []byte {
	mac := hmac.New(h, secret)
	sum := func(dst []byte, parts ...[]byte) []byte {
		mac.Reset()
		for _, part := range parts {
			mac.Write(part)
		}
		return mac.Sum(dst)
	}
	out := make([]byte, 0, length+mac.Size()) // Growing the slice would leave a copy of the keys in memory.
	for a := sum(nil, seed); len(out) < length; a = sum(nil, a) {
		out = sum(out, a, seed)
	}
	return out[:length]
}
