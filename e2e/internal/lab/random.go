//go:build linux

package lab

import (
	"crypto/sha256"
	"math/rand/v2"
	"os"
)

// seedEnv holds a role's number in its lab. Without it, a second publisher would repeat the bodies of
// the first, and the tunnel would find them in its history.
const seedEnv = "SHEAF_E2E_SEED"

// RandomFor returns a generator for the named client or link, which gives the same numbers in every run.
func RandomFor(name string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256([]byte(os.Getenv(seedEnv) + "/" + name))))
}

// RandomBytes returns n bytes that cannot be compressed.
func RandomBytes(random *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}

// RandomBelow returns a number from 0 to n-1.
func RandomBelow[T ~int64](random *rand.Rand, n T) T { return T(random.Int64N(int64(n))) }
