package identity

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/secretfile"
	"sheaf/internal/base/usertext"
)

// Key is a gateway's Ed25519 private key. The zero Key is not usable. Printing
// one shows its fingerprint only.
type Key struct {
	private ed25519.PrivateKey
	// previous holds the further keys of its file.
	previous []Key
}

// GenerateKey makes a new key from the system's random source.
func GenerateKey() (Key, error) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return Key{}, fmt.Errorf("tunnel: generate key: %w", err)
	}
	return Key{private: private}, nil
}

// maxKeyFile limits the size of a key file in bytes. One key takes 119.
const maxKeyFile = 16 << 10

// CredentialsDirectory returns the private directory in which a service manager
// passes secrets to this process (systemd.exec(5)), or "". A key in it may have
// mode 0440, which results from systemd's ACLs and from a Kubernetes Secret
// with fsGroup.
func CredentialsDirectory() string { return secretfile.CredentialsDirectory() }

// LoadKey reads a PKCS #8 key from a PEM file. It refuses a file that another user owns or
// can read. Further keys in the file are previous ones; see [Identity.Previous].
func LoadKey(path string) (Key, error) { return loadKey(path, checkSecrecy) }

// InspectKey is like [LoadKey], but accepts a file that another user can read or replace. The caller must use only the
// fingerprints, which are no secret.
func InspectKey(path string) (Key, error) {
	return loadKey(path, func(string, fs.FileInfo) error { return nil })
}

// checkSecrecy fails if another user can read or replace a key file.
func checkSecrecy(path string, info fs.FileInfo) error {
	if err := secretfile.Check(path, info); err != nil {
		return fmt.Errorf("%w: %w", ErrPermissions, err)
	}
	if err := secretfile.CheckOwner(path, info); err != nil {
		return fmt.Errorf("%w: %w", ErrOwner, err)
	}
	return nil
}

func loadKey(path string, check func(string, fs.FileInfo) error) (Key, error) {
	f, err := os.Open(path)
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrLoadKey, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrLoadKey, err)
	}
	if !info.Mode().IsRegular() {
		return Key{}, fmt.Errorf("%w: %s is not a regular file", ErrKey, path)
	}
	if err := check(path, info); err != nil {
		return Key{}, err
	}
	b, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrLoadKey, err)
	}
	if len(b) > maxKeyFile {
		return Key{}, fmt.Errorf("%w: %s is larger than %d bytes", ErrKey, path, maxKeyFile)
	}
	block, rest := pem.Decode(usertext.Decode(b))
	switch {
	case block == nil:
		return Key{}, usertext.Explain(fmt.Errorf("%w: %s has no PEM block", ErrKey, path), string(usertext.Decode(b)))
	case block.Type != "PRIVATE KEY":
		return Key{}, fmt.Errorf("%w: %s has a PEM block %q, not \"PRIVATE KEY\"", ErrKey, path, block.Type)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return Key{}, fmt.Errorf("%w: %s: %w", ErrKey, path, err)
	}
	private, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return Key{}, fmt.Errorf("%w: %s has a key of type %T", ErrKey, path, parsed)
	}
	return Key{private, previousKeys(rest)}, nil
}

// previousKeys returns the Ed25519 keys in PEM text. It skips anything else.
func previousKeys(text []byte) (keys []Key) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if private, ok := parsed.(ed25519.PrivateKey); ok {
			keys = append(keys, Key{private: private})
		}
	}
	return keys
}

// Save writes the key to a new file of mode 0600. An existing file is never
// overwritten: the error then matches [fs.ErrExist].
func (k Key) Save(path string) error {
	if !k.usable() {
		return fmt.Errorf("%w: the key is empty", ErrKey)
	}
	der, err := x509.MarshalPKCS8PrivateKey(k.private)
	if err != nil {
		return fmt.Errorf("tunnel: save key: %w", err)
	}
	err = durable.Create(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("tunnel: save key: %w; a key is never overwritten: move it away or choose another name", err)
	}
	if err != nil {
		return fmt.Errorf("tunnel: save key: %w", err)
	}
	return nil
}

// Fingerprint returns the fingerprint of the public key, or zero for the zero Key.
func (k Key) Fingerprint() Fingerprint {
	if !k.usable() {
		return Fingerprint{}
	}
	return fingerprintOf(k.private.Public().(ed25519.PublicKey))
}

// Previous returns the fingerprints of the further keys in its file, in their order.
func (k Key) Previous() (all []Fingerprint) {
	for _, previous := range k.previous {
		all = append(all, previous.Fingerprint())
	}
	return all
}

// String returns the fingerprint: the private half is never printed.
func (k Key) String() string { return "key with fingerprint " + k.Fingerprint().String() }

// GoString keeps %#v from showing the private half.
func (k Key) GoString() string { return "tunnel.Key(" + k.Fingerprint().String() + ")" }

func (k Key) usable() bool { return len(k.private) == ed25519.PrivateKeySize }

// derive returns a secret that depends only on the key and the purpose.
func (k Key) derive(purpose string) (secret [32]byte) {
	b, err := hkdf.Key(sha256.New, k.private.Seed(), nil, "sheaf "+purpose, len(secret))
	if err != nil {
		panic("tunnel: 32 bytes are within the limits of HKDF: " + err.Error())
	}
	copy(secret[:], b)
	return secret
}

func fingerprintOf(public ed25519.PublicKey) Fingerprint { return sha256.Sum256(public) }
