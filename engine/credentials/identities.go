package credentials

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// awsCommonName is in every certificate for which AWS IoT Core has generated the key.
const awsCommonName = "AWS IoT Certificate"

var errSharedName = errors.New("other devices have the same common name")

// An identityDir is a directory with NAME.crt and NAME.key for each device. It is safe for
// concurrent use. It keeps only an index of the certificates, and reads a key when that is needed.
type identityDir struct {
	path string

	mu      sync.Mutex
	index   identityIndex
	version fileVersion // version is that of the directory when it was scanned.
	scanned time.Time
}

// An identityIndex describes the certificates in a directory by NAME. It is never modified.
type identityIndex map[string]indexEntry

type indexEntry struct {
	version            fileVersion
	fingerprint        [sha256.Size]byte
	issuer, commonName string
	unit               string // unit is the serialNumber attribute of the subject (RFC 4519 section 2.31).
}

func newIndexEntry(c *x509.Certificate, version fileVersion) indexEntry {
	return indexEntry{
		version: version, fingerprint: sha256.Sum256(c.Raw),
		issuer: string(c.RawIssuer), commonName: c.Subject.CommonName, unit: c.Subject.SerialNumber,
	}
}

// load returns the device's own certificate with its key. If the directory lacks those, it returns
// the pair that is named after the device, unless that name is known to be shared.
func (d *identityDir) load(device Device) (*tls.Certificate, error) {
	if device.Certificate == nil {
		return loadIdentity(d.path, device.Name)
	}
	copies, shared := d.currentIndex().find(device.Certificate)
	// The name comes first, because the index may be behind, or empty if the directory cannot be listed.
	named, err := loadIdentity(d.path, device.Name)
	if err == nil && named.Leaf.Equal(device.Certificate) {
		return named, nil
	}
	var ownErr error
	for _, name := range copies {
		pair, err := loadIdentity(d.path, name)
		if err == nil && pair.Leaf.Equal(device.Certificate) {
			return pair, nil
		}
		ownErr = cmp.Or(ownErr, err)
	}
	if shared {
		err = errSharedName
	}
	switch {
	case err == nil:
		return named, nil
	case ownErr != nil:
		return nil, ownErr
	}
	return nil, fmt.Errorf("%s lacks its certificate with the SHA-256 fingerprint %x, and its name selects none: %w",
		d.path, sha256.Sum256(device.Certificate.Raw), err)
}

// find returns the names of a certificate's copies, and whether several devices have its common name.
// One other certificate with that name is no evidence, because it may be an earlier one of the same device.
func (index identityIndex) find(c *x509.Certificate) (copies []string, shared bool) {
	own := newIndexEntry(c, fileVersion{})
	shared = own.commonName == awsCommonName
	var namesake *[sha256.Size]byte
	for name, e := range index {
		if e.commonName != own.commonName || e.issuer != own.issuer {
			continue
		}
		if e.fingerprint == own.fingerprint {
			copies = append(copies, name)
		}
		if namesake == nil {
			namesake = new(e.fingerprint)
		}
		otherUnit := e.unit != "" && own.unit != "" && e.unit != own.unit
		shared = shared || otherUnit || e.fingerprint != *namesake
	}
	slices.Sort(copies)
	return copies, shared
}

// currentIndex scans the directory if it has changed. A file that is rewritten in place does not
// change the directory, so an index also expires.
func (d *identityDir) currentIndex() identityIndex {
	d.mu.Lock()
	defer d.mu.Unlock()
	if version := statVersion(d.path); version != d.version || time.Since(d.scanned) >= interval {
		d.index = scanIdentities(d.path, d.index)
		d.version = version
		d.scanned = time.Now()
	}
	return d.index
}

// scanIdentities parses the certificates that have changed since the previous scan. It leaves out
// what it cannot read, so that one bad file affects only one device.
func scanIdentities(dir string, previous identityIndex) identityIndex {
	index := make(identityIndex, len(previous))
	files, _ := os.ReadDir(dir)
	for _, file := range files {
		name, ok := strings.CutSuffix(file.Name(), ".crt")
		if !ok || strings.HasPrefix(name, ".") {
			continue
		}
		path := filepath.Join(dir, file.Name())
		if e, ok := previous[name]; ok && e.version == statVersion(path) {
			index[name] = e
			continue
		}
		text, version, err := readFile(path, false)
		if err != nil {
			continue
		}
		if chain, err := parseAuthorities(text); err == nil {
			index[name] = newIndexEntry(chain[0], version)
		}
	}
	return index
}

// maxIdentity leaves room for an extension in a file name of 255 bytes.
const maxIdentity = 255 - len(".crt")

var errIdentityName = errors.New("its common name is not a plain file name")

// loadIdentity reads NAME.crt and NAME.key. The name comes from a device, so it must not lead out
// of the directory, nor to the files of a different name.
func loadIdentity(dir, name string) (*tls.Certificate, error) {
	forbidden := func(r rune) bool { return r == '/' || r == '\\' || !unicode.IsPrint(r) }
	if !filepath.IsLocal(name) || name[0] == '.' || len(name) > maxIdentity || strings.ContainsFunc(name, forbidden) {
		return nil, errIdentityName
	}
	if runtime.GOOS != "linux" { // The file system may ignore case and Unicode normalisation.
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == name+".key" }) {
			return nil, fmt.Errorf("%s.key: %w", filepath.Join(dir, name), os.ErrNotExist)
		}
	}
	return loadPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
}
