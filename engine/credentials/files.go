package credentials

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/secretfile"
	"sheaf/internal/base/usertext"
)

// These constants index the files of a Config.
const (
	fileCertificate = iota
	fileKey
	fileClientCA
	fileCRL
	numFiles
)

// maxFile limits the size of a file in bytes. A CRL entry takes about 40 bytes,
// so this allows 1.6 million revoked certificates.
const maxFile = 64 << 20

// ErrPermissions reports that other users can read the private key.
var ErrPermissions = errors.New("other users can read the private key")

// paths returns the path of each file, or "" if it is not configured.
func (c *Credentials) paths() [numFiles]string {
	return [...]string{
		fileCertificate: c.cfg.Certificate,
		fileKey:         c.cfg.PrivateKey,
		fileClientCA:    c.cfg.ClientCA,
		fileCRL:         c.cfg.CRL,
	}
}

// A fileVersion holds the metadata that shows whether a file has changed. The
// zero value stands for a missing file.
type fileVersion struct {
	device, inode uint64
	size          int64
	written       time.Time
}

// statVersion returns the zero value if path is empty or cannot be examined.
func statVersion(path string) fileVersion {
	info, err := os.Stat(path)
	if err != nil {
		return fileVersion{}
	}
	return versionOf(info)
}

// changed reports whether any file has changed since the last successful load.
func (c *Credentials) changed() bool {
	for i, path := range c.paths() {
		if statVersion(path) != c.seen[i] {
			return true
		}
	}
	return false
}

// readFile reads a regular file. If private is set, the file must pass
// [secretfile.Check].
func readFile(path string, private bool) ([]byte, fileVersion, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // Opening a FIFO would otherwise wait for a writer.
	if err != nil {
		return nil, fileVersion{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fileVersion{}, err
	}
	if !info.Mode().IsRegular() {
		return nil, fileVersion{}, fmt.Errorf("%s is not a regular file", path)
	}
	if err := secretfile.Check(path, info); private && err != nil {
		return nil, fileVersion{}, fmt.Errorf("%w: %w", ErrPermissions, err)
	}
	b, err := boundedfile.ReadOpen(f, maxFile)
	if err != nil {
		return nil, fileVersion{}, err
	}
	if text := usertext.Decode(b); isPEM(text) { // A revocation list in DER must stay as it is.
		b = text
	}
	return b, versionOf(info), nil
}

func isPEM(b []byte) bool { return bytes.Contains(b, []byte("-----BEGIN")) }
