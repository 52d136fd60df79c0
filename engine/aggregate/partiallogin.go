package aggregate

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"sheaf/parsers"
)

const (
	// maxLoginBytes bounds the start of a login that is kept between segments. All that follows counts as secret.
	maxLoginBytes = 16 << 10
	// Only the newest maxLongLogins of a lane may keep more than longLoginBytes, so that a host cannot make each of its
	// flows hold maxLoginBytes.
	longLoginBytes = 4 << 10
	maxLongLogins  = 32
)

// A partialLogin holds what has arrived of a login that continues in a later span.
type partialLogin struct {
	bytes     []byte             // bytes is owned.
	cut       *cutSecret         // cut is the secret inside which the bytes end, or nil.
	isEvicted bool               // isEvicted is set once the bytes have been given up.
	carried   parsers.ProtocolID // carried is the result of loginWatch.carried, and outlasts the login.
}

// emptied forgets the login, and returns what the flow keeps of p. That is nil unless a protocol is carried. Any cut
// message of such a protocol may begin like a login, so a short buffer is kept for the next one.
func (p *partialLogin) emptied() *partialLogin {
	if p.carried != parsers.Opaque && !p.isEvicted && cap(p.bytes) <= longLoginBytes {
		*p = partialLogin{bytes: p.bytes[:0], carried: p.carried}
		return p
	}

	p.evict() // The list of long logins may still refer to it.
	if p.carried == parsers.Opaque {
		return nil
	}
	return &partialLogin{carried: p.carried}
}

// evict gives up the bytes.
func (p *partialLogin) evict() { *p = partialLogin{carried: p.carried, isEvicted: true} }

// A cutSecret is a secret that lies in several spans. The encoder may repeat its pieces only once it has the digest.
type cutSecret struct {
	digest uint64 // digest covers the user and the whole secret. It is 0 until the last piece has arrived.
	from   int    // from is the offset in the login.
	pieces int    // pieces counts those so far.
}

// finish sets the digest. login ends with the secret's last byte.
func (c *cutSecret) finish(user uint64, login []byte) {
	c.digest = max(user+xxhash.Sum64(login[c.from:]), 1)
}

// longLogins lists the logins that have exceeded longLoginBytes, the oldest first.
type longLogins []*partialLogin

// add lists a login. If the list is full, it evicts the oldest one.
func (l *longLogins) add(login *partialLogin) {
	if len(*l) == maxLongLogins {
		(*l)[0].evict()
		*l = slices.Delete(*l, 0, 1)
	}
	*l = append(*l, login)
}

// cutLogins describes the secrets in a frame that lie in several segments.
type cutLogins struct {
	bytes   int           // bytes is the size of their pieces.
	waiting []*loginWatch // waiting includes each watch that a segment of the frame has left inside a secret.
}

// add takes the secrets that a watch has found in a segment.
func (c *cutLogins) add(w *loginWatch, secrets []secret) {
	for _, s := range secrets {
		if s.pieceOf != nil {
			c.bytes += s.to - s.from
		}
	}
	if w.isInSecret() {
		c.waiting = append(c.waiting, w)
	}
}

// allowance returns by how many bytes the frame may exceed its limit, so that it can take the rest of a secret.
func (c *cutLogins) allowance() int {
	for ; len(c.waiting) > 0; c.waiting = c.waiting[:len(c.waiting)-1] {
		if c.waiting[len(c.waiting)-1].isInSecret() {
			return min(c.bytes, maxLoginBytes)
		}
	}
	return 0
}
