package credentials

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"sheaf/internal/secretfile"
	"sheaf/internal/usertext"
	"sheaf/netstack/boundedfile"
)

// The files of a Config.
const (
	fileCertificate = iota
	fileKey
	fileClientCA
	fileCRL
	numFiles
)

// maxFile is the largest file read, in bytes: a revocation list has some 40 for each
// certificate, and so room for 1.6 million.
const maxFile = 64 << 20

// ErrPermissions tells that others than its owner may read the private key.
var ErrPermissions = errors.New("other users can read the private key")

// paths returns where the files are, "" for those that are not.
func (c *Credentials) paths() [numFiles]string {
	return [...]string{fileCertificate: c.cfg.Certificate, fileKey: c.cfg.PrivateKey, fileClientCA: c.cfg.ClientCA, fileCRL: c.cfg.CRL}
}

// An identity is what tells one state of a file from another without reading it. The zero
// identity is that of no file.
type identity struct {
	device, inode uint64
	size          int64
	written       time.Time
}

// identifyPath returns the zero identity if path is empty or cannot be examined.
func identifyPath(path string) identity {
	info, err := os.Stat(path)
	if err != nil {
		return identity{}
	}
	return identify(info)
}

// changed tells whether any file is not the one that was read.
func (c *Credentials) changed() bool {
	for i, path := range c.paths() {
		if identifyPath(path) != c.seen[i] {
			return true
		}
	}
	return false
}

// readFile reads a file; one that is private must pass [secretfile.Check].
func readFile(path string, private bool) ([]byte, identity, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, identity{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, identity{}, err
	}
	if !info.Mode().IsRegular() {
		return nil, identity{}, fmt.Errorf("%s is not a regular file", path)
	}
	if err := secretfile.Check(path, info); private && err != nil {
		return nil, identity{}, fmt.Errorf("%w: %w", ErrPermissions, err)
	}
	b, err := boundedfile.ReadOpen(f, maxFile)
	if err != nil {
		return nil, identity{}, err
	}
	if text := usertext.Decode(b); isPEM(text) { // A revocation list in DER must stay as it is.
		b = text
	}
	return b, identify(info), nil
}

func isPEM(b []byte) bool { return bytes.Contains(b, []byte("-----BEGIN")) }
