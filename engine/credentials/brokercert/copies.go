package brokercert

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/credentials"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/system"
)

const (
	copySuffix = ".pem"
	// serviceGroup is the group of the packaged service.
	serviceGroup = "sheaf"
)

// Copies is the directory with the copies for one configuration. It exists only while it has any, which
// tells the service manager when they must be kept up to date.
type Copies string

// CopiesFor returns the directory for a configuration file.
func CopiesFor(config string) Copies {
	return Copies(strings.TrimSuffix(config, filepath.Ext(config)) + ".certificates")
}

// Path returns the file for a server, which is a valid HOST:PORT.
func (c Copies) Path(server string) string {
	return filepath.Join(string(c), strings.NewReplacer(":", "_", "[", "", "]", "").Replace(server)+copySuffix)
}

// CACopyBeside returns the file for the CA of a server's devices, given the server's own. It is empty if that is.
func CACopyBeside(path string) string {
	if path == "" {
		return ""
	}
	return strings.TrimSuffix(path, copySuffix) + ".client-ca" + copySuffix
}

// CopyHolds reports whether the copy can be read, and holds a pair.
func (f Files) CopyHolds(p *Pair) bool {
	text, encodeErr := p.encode()
	old, readErr := readFile(f.Copy)
	return encodeErr == nil && readErr == nil && bytes.Equal(old, text)
}

// WriteCopy makes the copy hold a pair, and reports whether it has changed.
func (f Files) WriteCopy(p *Pair) (changed bool, err error) {
	text, err := p.encode()
	if err != nil || f.CopyHolds(p) {
		return false, err
	}
	dir := filepath.Dir(f.Copy)
	reader, err := readerOf(filepath.Dir(dir))
	if err != nil {
		return false, err
	}
	if err := reader.makeDir(dir); err != nil {
		return false, err
	}
	return true, durable.Replace(f.Copy, text, func(file *os.File) error { return reader.permit(file, 0o640) })
}

// encode returns only the chain and the key, so that nothing else in the originals is disclosed.
func (p *Pair) encode() (text []byte, err error) {
	key, err := x509.MarshalPKCS8PrivateKey(p.PrivateKey)
	return credentials.EncodePair(p.Certificate.Certificate, key), err
}

// Prune deletes the copies that are not among those to keep, and the directory if that leaves it empty.
func (c Copies) Prune(keep []Files) error {
	entries, err := os.ReadDir(string(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		isKept := slices.ContainsFunc(keep, func(f Files) bool { return filepath.Base(f.Copy) == e.Name() })
		if strings.HasSuffix(e.Name(), copySuffix) && !isKept {
			err = errors.Join(err, durable.Remove(filepath.Join(string(c), e.Name())))
		}
	}
	_ = os.Remove(string(c)) // This fails unless the directory is empty.
	return err
}

// A reader is the account of the gateway, as far as the writer of a copy can tell.
type reader struct {
	uid, gid int
	// isSelf is set if the writer is not root, and so can give its files to nobody else.
	isSelf bool
}

// readerOf returns who runs a gateway whose configuration is in a directory. That is the directory's owner, or
// if root owns it, the group of the packaged service.
func readerOf(dir string) (reader, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return reader{}, err
	}
	uid, _, hasOwner := system.Owner(info)
	r := reader{uid: uid, isSelf: !hasOwner || os.Geteuid() != 0}
	if group, err := user.LookupGroup(serviceGroup); err == nil && uid == 0 {
		r.gid, _ = strconv.Atoi(group.Gid) // It is a number on every system that has owners.
	}
	return r, nil
}

// permit gives a file to the reader. The mode's bits for the group apply only to the service's group.
func (r reader) permit(f *os.File, mode fs.FileMode) error {
	if r.isSelf || r.gid == 0 {
		mode &= 0o700
	}
	if err := f.Chmod(mode); err != nil || r.isSelf {
		return err
	}
	return f.Chown(r.uid, r.gid)
}

// makeDir creates the directory if it is missing. It refuses a link, with which the owner of the
// configuration could make root write elsewhere.
func (r reader) makeDir(path string) error {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := os.Lstat(path); err != nil || !info.IsDir() {
		return fmt.Errorf("%s is not a directory", path)
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return r.permit(dir, 0o750)
}
