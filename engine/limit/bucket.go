package limit

import "time"

// A Bucket is a token bucket, stored as the time at which it will be full again.
// The zero value is full. It is not safe for concurrent use.
type Bucket time.Duration

// Take removes a token and reports whether there was one. The bucket holds up to
// burst tokens and gains one per interval.
func (b *Bucket) Take(now, interval time.Duration, burst int) bool {
	if b.deficit(now) > interval*time.Duration(burst-1) {
		return false
	}
	b.spend(now, interval)
	return true
}

// deficit returns how long the bucket needs to refill.
func (b Bucket) deficit(now time.Duration) time.Duration { return max(time.Duration(b)-now, 0) }

// spend removes as many tokens as the bucket gains in the time cost.
func (b *Bucket) spend(now, cost time.Duration) { *b = Bucket(now + b.deficit(now) + cost) }
