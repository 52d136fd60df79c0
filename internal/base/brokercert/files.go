// Package brokercert reads a broker's own certificate and key for a hub that terminates the broker's TLS.
//
// These files belong to the broker or to certbot, so their permissions are not sheaf's to change, and an
// unprivileged gateway can rarely read them. Root's commands therefore keep a copy beside the configuration.
// The gateway uses the originals if it can, and otherwise that copy.
//
// A copy is a PEM file with the chain and the key. It has no version, because PEM is a standard.
package brokercert

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/usertext"
)

// maxFile limits a file in bytes. crypto/tls accepts no longer chain.
const maxFile = 256 << 10

// Files names the files of one broker.
type Files struct {
	Certificate, PrivateKey string
	// Copy is where their copy is kept. It is empty if there is none.
	Copy string
}

// A Pair is a certificate chain with its key.
type Pair struct {
	tls.Certificate
	// IsCopy is set if the originals could not be used.
	IsCopy bool
	text   []byte // text is the PEM text of both.
}

// ReadOriginal reads the broker's own files. It returns known, which may be nil, if they still hold that pair.
func (f Files) ReadOriginal(known *Pair) (*Pair, error) {
	certificate, err := readPEM(f.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := readPEM(f.PrivateKey)
	if err != nil {
		return nil, err
	}
	text := bytes.Join([][]byte{certificate, key}, []byte("\n"))
	if known != nil && !known.IsCopy && bytes.Equal(known.text, text) {
		return known, nil
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", f.Certificate, f.PrivateKey, explain(err, key))
	}
	return &Pair{Certificate: pair, text: text}, nil
}

// explain replaces the error for a key with a passphrase, which crypto/tls takes for a damaged one.
func explain(err error, key []byte) error {
	if bytes.Contains(key, []byte("ENCRYPTED PRIVATE KEY")) || bytes.Contains(key, []byte("4,ENCRYPTED")) {
		return errors.New(`the key has a passphrase; write a copy without it with "openssl pkey"`)
	}
	return err
}

// Read is like [Files.ReadOriginal], but uses the copy if the originals are out of reach. Without a known
// pair, it also does so if they are invalid, as in the middle of a renewal.
func (f Files) Read(known *Pair) (*Pair, error) {
	pair, err := f.ReadOriginal(known)
	isOutOfReach := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
	if err == nil || f.Copy == "" || known != nil && !isOutOfReach {
		return pair, err
	}
	if known != nil && !known.IsCopy && errors.Is(err, fs.ErrNotExist) {
		return nil, err // A renewal may have removed a file for a moment, and the copy may be older than the known pair.
	}
	text, copyErr := readPEM(f.Copy)
	if copyErr != nil {
		return nil, err
	}
	if known != nil && known.IsCopy && bytes.Equal(known.text, text) {
		return known, nil
	}
	copied, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Copy, err)
	}
	return &Pair{Certificate: copied, IsCopy: true, text: text}, nil
}

func readPEM(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // Opening a pipe could block.
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	b, err := boundedfile.Read(path, maxFile)
	return usertext.Decode(b), err
}
