package admission

import (
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/tunnel/identity"
)

// searchRate is how many keys per second may be tried for tokens without a hint, which takes a few
// percent of a core. Beyond it, their senders are treated like clients without a token.
const searchRate = 200_000

// A Keyring finds the key that a token stands for. It is safe for concurrent use.
type Keyring struct {
	searches *rate.Limiter

	mu     sync.RWMutex
	groups map[uint32][]identity.Fingerprint
	len    int
}

// NewKeyring returns an empty keyring.
func NewKeyring() *Keyring {
	return &Keyring{searches: rate.NewLimiter(searchRate, searchRate), groups: map[uint32][]identity.Fingerprint{}}
}

// Replace removes one copy of each old key and adds the new keys. A key that moves between two peers
// may thus be added before it is removed.
func (k *Keyring) Replace(old, keys []identity.Fingerprint) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range old {
		group := groupOf(key)
		if i := slices.Index(k.groups[group], key); i >= 0 {
			k.groups[group] = slices.Delete(k.groups[group], i, i+1)
			k.len--
		}
	}
	for _, key := range keys {
		group := groupOf(key)
		k.groups[group] = append(k.groups[group], key)
		k.len++
	}
}

// Find returns the key of a token that was sent to the given listener.
func (k *Keyring) Find(t Token, listener identity.Fingerprint) (key identity.Fingerprint, ok bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if group, hinted := t.Hint(listener); hinted {
		return t.among(k.groups[group])
	}
	if k.searches.AllowN(time.Now(), min(k.len, searchRate)) {
		for _, keys := range k.groups {
			if key, ok = t.among(keys); ok {
				break
			}
		}
	}
	return key, ok
}

func (t Token) among(keys []identity.Fingerprint) (identity.Fingerprint, bool) {
	if i := slices.IndexFunc(keys, t.Matches); i >= 0 {
		return keys[i], true
	}
	return identity.Fingerprint{}, false
}
