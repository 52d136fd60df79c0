package admission

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel/identity"
)

func TestOnlyTokensWithoutHintAreSearchedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring, keys, hub := NewKeyring(), make([]identity.Fingerprint, 10_000), identity.Fingerprint{31: 1}
		for i := range keys {
			keys[i] = identity.Fingerprint{byte(i >> 8), byte(i)}
		}
		ring.Replace(nil, keys)
		site := keys[7777:7778]
		found := func(token Token) bool {
			key, ok := ring.Find(token, hub)
			return ok && key == site[0]
		}
		released := Token{1, 2, 3, 4, 5, 6, 7, 8}
		sum := released.sum(site[0])
		copy(released[nonceLen:], sum[:])
		for range 2 {
			for i := range searchRate/len(keys) + 1 {
				if found(released) != (i < searchRate/len(keys)) || !found(NewToken(site[0], hub)) {
					t.Fatalf("wrong result in search %d", i)
				}
			}
			time.Sleep(time.Second)
		}
		ring.Replace(nil, site)
		for _, want := range []bool{true, false} {
			ring.Replace(site, nil)
			if found(NewToken(site[0], hub)) != want {
				t.Errorf("after removing a copy of the key, found is not %v", want)
			}
		}
	})
}

func TestHandshakesOfAFleetAreBounded(t *testing.T) {
	table := NewTable(DefaultLimits, func() int { return 10_000 })
	for i := range maxSlots + 1 {
		e := entryFrom(unknownNetwork, 0) // All sites are behind one NAT.
		table.Enter(e)
		table.Hello(e, string(rune('a'+i)))
		if s := table.Stats(); s.HalfOpen != min(i+1, maxSlots) {
			t.Fatalf("after %d handshakes: %+v", i+1, s)
		}
	}
}
