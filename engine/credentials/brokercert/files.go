// Package brokercert reads a broker's own certificate and key for a hub that terminates the broker's TLS.
//
// These files belong to the broker or to certbot, so their permissions are not sheaf's to change, and an
// unprivileged gateway can rarely read them. Root's commands therefore keep a copy beside the configuration.
// The gateway uses the originals if it can, and otherwise that copy.
//
// A copy is a PEM file with the chain and the key. It has no version, because PEM is a standard.
//
// # The names of a certificate
//
// A hub signs for a site only if that site has adopted all the names of the certificate, as [CheckNames] decides.
//
// Loopback names do not count, because no site can attract them. They are localhost and the names below it, aliases
// such as ip6-localhost, and the loopback and unspecified addresses. If the certificate has only one host name, that
// name counts as adopted while the hub's DNS resolves it to an adopted address. Two names for that address both count,
// because one may belong to a web site. If the certificate has no DNS name, its common names count as names too. A mere
// description, such as Plant Broker, does not count if the certificate has an IP address.
package brokercert

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"sheaf/engine/credentials"
	"sheaf/internal/base/boundedfile"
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
	text   []byte // text is the content of both files.
}

// ReadOriginal reads the broker's own files. It returns known, which may be nil, if they still hold that pair.
func (f Files) ReadOriginal(known *Pair) (*Pair, error) {
	certificate, err := readFile(f.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := readFile(f.PrivateKey)
	if err != nil {
		return nil, err
	}
	text := bytes.Join([][]byte{certificate, key}, []byte("\n"))
	if known != nil && !known.IsCopy && bytes.Equal(known.text, text) {
		return known, nil
	}
	// A flaw is no reason to refuse the files, because the broker serves with them, and set compares
	// their certificate with the broker's.
	pair, err := credentials.ParsePair(credentials.File{Path: f.Certificate, Content: certificate},
		credentials.File{Path: f.PrivateKey, Content: key})
	if err != nil {
		return nil, err
	}
	return &Pair{Certificate: pair.Certificate, text: text}, nil
}

// Read is like [Files.ReadOriginal], but uses the copy if the originals are out of reach. Without a known
// pair, it also does so if they are invalid, as in the middle of a renewal.
func (f Files) Read(known *Pair) (*Pair, error) {
	pair, err := f.ReadOriginal(known)
	isOutOfReach := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
	if err == nil || f.Copy == "" || (known != nil && !isOutOfReach) {
		return pair, err
	}
	if known != nil && !known.IsCopy && errors.Is(err, fs.ErrNotExist) {
		// A renewal may have removed a file for a moment, and the copy may be older than the known pair.
		return nil, err
	}
	text, copyErr := readFile(f.Copy)
	if copyErr != nil {
		return nil, err
	}
	if known != nil && known.IsCopy && bytes.Equal(known.text, text) {
		return known, nil
	}
	file := credentials.File{Path: f.Copy, Content: text}
	copied, err := credentials.ParsePair(file, file)
	if err != nil {
		return nil, err
	}
	return &Pair{Certificate: copied.Certificate, IsCopy: true, text: text}, nil
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // Opening a pipe could block.
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return boundedfile.Read(path, maxFile)
}
