package seal

import "sheaf/internal/base/recordcipher"

// These are the sizes of a record's parts and of a secret, in bytes. Package recordcipher describes them.
const (
	HeadLen     = recordcipher.HeadLen
	TagLen      = recordcipher.TagLen
	MaxFragment = recordcipher.MaxFragment
	MasterLen   = recordcipher.MasterLen

	shortTagLen = recordcipher.ShortTagLen
	explicitLen = recordcipher.ExplicitLen
)

// Keys are the ciphers of one direction of a connection, with what is known about their origin.
type Keys struct {
	recordcipher.Keys
	suite *recordcipher.Suite

	fromPeer   bool // The peer sent the keys in this epoch and has kept a copy.
	unverified bool // The keys come from a key log and may belong to another flow; see verify.go.
	authentic  bool // An outbound record has authenticated under the keys.
}

// NewKeys is like [recordcipher.NewKeys].
func NewKeys(s Suite, material []byte) (*Keys, error) {
	k := &Keys{suite: s.find()}
	if err := k.Init(k.suite, material); err != nil {
		return nil, err
	}
	return k, nil
}

// Derive12 is like [recordcipher.Derive12].
func Derive12(s Suite, master, clientRandom, serverRandom []byte) (client, server []byte, err error) {
	return recordcipher.Derive12(s.find(), master, clientRandom, serverRandom)
}

// Suite returns the keys' cipher suite.
func (k *Keys) Suite() Suite { return Suite(k.suite.Number) }

// Next returns the keys that follow a KeyUpdate. It fails in TLS 1.2.
func (k *Keys) Next() (*Keys, error) {
	secret, err := k.suite.NextSecret(k.Material())
	if err != nil {
		return nil, err
	}
	defer clear(secret)
	return NewKeys(k.Suite(), secret)
}

// Clear is like [recordcipher.Keys.Clear], but does nothing if k is nil.
func (k *Keys) Clear() {
	if k != nil {
		k.Keys.Clear()
	}
}
