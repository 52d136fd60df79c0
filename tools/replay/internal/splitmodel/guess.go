package splitmodel

import (
	"math/rand/v2"
	"slices"
)

// A Guess stands for what encryption hides. The two guesses are the ends of a range.
type Guess int

const (
	// Typical has bodies that compress as recorded feeds do, and the shortest signatures.
	Typical Guess = iota
	// Incompressible has random bodies, and the longest signatures.
	Incompressible
)

// typicalRatio is the median factor by which sheaf reduces the topics and bodies in docs/data/feeds.csv,
// rounded to a power of two.
const typicalRatio = 32

// These are the sizes in a signed handshake (SPEC.md section 16.8). The arrays are indexed by Guess.
var (
	// toSignSizes are a SHA-256 transcript of TLS 1.3, and the two randoms and the P-256 key of TLS 1.2.
	toSignSizes = [...]int{32, 2*32 + 4 + 65}
	// signatureSizes are those of Ed25519 and of RSA with 4,096 bits.
	signatureSizes = [...]int{64, 512}
	// reportSizes are what the site says about a client certificate, if the broker asks for one.
	reportSizes = [...]int{0, 20}
)

// questionHead stands for the part of a question that is the same in each handshake, such as the server's name.
const questionHead = "\x09chain-id\x12broker.example.net\x00\x00\x01"

// An exchange is a site's question about a device's TLS handshake, and the hub's answer. Both are owned.
type exchange struct{ question, answer []byte }

// A guesser makes up the bytes of a Guess. They are the same in every run.
type guesser struct {
	guess  Guess
	random *rand.ChaCha8
}

func newGuesser(guess Guess) *guesser { return &guesser{guess, rand.NewChaCha8([32]byte{})} }

func (g *guesser) appendRandom(dst []byte, n int) []byte {
	dst = slices.Grow(dst, n)[:len(dst)+n]
	_, _ = g.random.Read(dst[len(dst)-n:]) // It never fails.
	return dst
}

// appendBody appends n bytes. Their predictable part is constant, so it compresses from the first message on, as
// real messages do after some time in service.
func (g *guesser) appendBody(dst []byte, n int) []byte {
	unpredictable := n
	if g.guess == Typical {
		unpredictable = n / typicalRatio
	}
	return g.appendRandom(append(dst, make([]byte, n-unpredictable)...), unpredictable)
}

// exchange returns what crosses the link for a handshake. A resumed session needs approval, but no signature.
func (g *guesser) exchange(isFull bool) *exchange {
	const approved = 2
	e := &exchange{question: g.appendRandom([]byte(questionHead), reportSizes[g.guess]), answer: []byte{approved}}
	if isFull {
		e.question = g.appendRandom(e.question, toSignSizes[g.guess])
		e.answer = g.appendRandom(e.answer, signatureSizes[g.guess])
	}
	return e
}
