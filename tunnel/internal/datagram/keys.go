package datagram

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/tls"
	"encoding/binary"

	"golang.org/x/crypto/chacha20poly1305"
)

const (
	// A number's bits above phaseBits select its key. Each key seals 1/128 of the packets that
	// RFC 9001 section 6.6 allows.
	phaseBits = 16
	// exporterLabel derives the keys from the TLS session (RFC 8446 section 7.5).
	exporterLabel = "EXPORTER-sheaf-thin-datagram"
)

// keys protect one direction of one lane.
type keys struct {
	Session
	fromInitiator bool

	phases [2]keyPhase // A window of numbers spans at most two phases.
	nonce  [12]byte
}

type keyPhase struct {
	number uint64
	aead   cipher.AEAD
	iv     []byte
}

// seal appends the packet of a datagram to dst, which is empty.
func (k *keys) seal(dst []byte, g Datagram) ([]byte, error) {
	aead, err := k.prepare(g.Number)
	if err != nil {
		return dst, err
	}
	dst = append(dst, g.Flags, byte(g.Number))
	return aead.Seal(dst, k.nonce[:], g.Payload, dst[:headerLen]), nil
}

// open appends the payload of a packet to dst.
func (k *keys) open(dst, packet []byte, number uint64) ([]byte, error) {
	aead, err := k.prepare(number)
	if err != nil {
		return nil, err
	}
	return aead.Open(dst, k.nonce[:], packet[headerLen:], packet[:headerLen])
}

// prepare returns the cipher for a number and makes its nonce, as in RFC 8446 section 5.3.
func (k *keys) prepare(number uint64) (_ cipher.AEAD, err error) {
	phase := number >> phaseBits
	p := &k.phases[phase%2]
	if p.aead == nil || p.number != phase {
		if *p, err = k.derive(phase); err != nil {
			return nil, err
		}
	}
	copy(k.nonce[:], p.iv)
	binary.BigEndian.PutUint64(k.nonce[4:], binary.BigEndian.Uint64(p.iv[4:])^number)
	return p.aead, nil
}

func (k *keys) derive(phase uint64) (keyPhase, error) {
	context := []byte{0}
	if k.fromInitiator {
		context[0] = 1
	}
	context = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(context, k.Stream), phase)
	secret, err := k.Export(exporterLabel, context, 32+len(k.nonce))
	if err != nil {
		return keyPhase{}, err
	}
	aead, err := newAEAD(k.Suite, secret[:32])
	return keyPhase{phase, aead, secret[32:]}, err
}

func newAEAD(suite uint16, key []byte) (cipher.AEAD, error) {
	if suite == tls.TLS_CHACHA20_POLY1305_SHA256 {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
