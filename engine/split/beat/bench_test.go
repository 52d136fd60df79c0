package beat

import (
	"strings"
	"testing"
)

// BenchmarkMessages measures what following costs a busy client, for each message.
func BenchmarkMessages(b *testing.B) {
	const batch = 100
	for name, s := range samples {
		b.Run(name, func(b *testing.B) {
			p := newPair(s)
			p.idle(5)
			data := []byte(strings.Repeat(s.message[client], batch))
			b.ReportAllocs()
			for n := 0; n < b.N; n += batch {
				for rest := data; len(rest) > 0; {
					rest = p.ends[client].FromHost(p.now, rest).Rest
				}
			}
		})
	}
}
