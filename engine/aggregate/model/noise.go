package model

import (
	"bytes"
	"unicode/utf8"
)

// minNoise is the shortest run of bytes that can count as random, and so the shortest that a Body may send
// uncompressed (SPEC.md 5.2). Values of 8, 16 or 24 change the frames of testdata/recorded by at most 0.05 %.
const minNoise = 12

// Noise reports whether b looks random, as ciphertext and compressed data do. It applies a chi-squared test to the
// nibbles of up to 128 bytes sampled across b. One random input in a hundred fails the test, and so does input
// that is a tenth zeros or a quarter text. Input never counts as random if it has fewer than 12 bytes, is valid
// UTF-8, or starts with 12 ASCII bytes.
//
// Noise takes 0.3 µs and borrows b for the call. Only writers use it, so it is not part of the wire format.
func Noise(b []byte) bool {
	const (
		most  = 128 // sample size; 64 or 256 give the same frames on testdata/recorded
		limit = 51  // the 99th percentile of chi-squared with 2 * 15 degrees of freedom
	)
	if len(b) < minNoise {
		return false
	}
	high := byte(0)
	for _, c := range b[:minNoise] {
		high |= c
	}
	if high < 0x80 || utf8.Valid(b) {
		return false
	}
	step := (len(b)-1)/most + 1 | 1 // An even step could sample the same byte of every fixed-size field.
	var upper, lower [16]int32
	n := int32(0)
	for i := 0; i < len(b); i += step {
		upper[b[i]>>4]++
		lower[b[i]&15]++
		n++
	}
	squares := int32(0)
	for i := range upper {
		squares += upper[i]*upper[i] + lower[i]*lower[i]
	}
	return 16*squares < (limit+2*n)*n
}

// random reports whether body looks random and shares neither its start nor its end with base, so that searching
// for edits is pointless. A shared start or end suggests that only one field is new. Two random bodies differ in
// all of their first eight bytes 97 % of the time.
func random(base, body []byte) bool {
	const ends = 8
	if len(body) < minNoise {
		return false
	}
	for i := range min(ends, len(base)) {
		if base[i] == body[i] {
			return false
		}
	}
	return !bytes.HasSuffix(base, body[len(body)-ends/2:]) && Noise(body)
}
