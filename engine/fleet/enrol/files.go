package enrol

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
)

// These are the names of the files, which lie beside the site's configuration.
const (
	CAFile    = "tls-ca.crt"
	ChainFile = "tls-server.crt"
	KeyFile   = "tls-server.key"
)

// maxFileSize limits each of the files. Those that this package writes have about 1 KiB.
const maxFileSize = 1 << 20

// serviceGroup is the group as which the packaged service runs.
const serviceGroup = "sheaf"

// CheckDir returns the error that existing files would cause in [Ensure] for any name.
func CheckDir(dir string) error {
	_, err := load(dir)
	return err
}

// Ensure creates the files for a name that has passed [CheckName]. It keeps an existing certificate,
// which devices may trust already, and restores CAFile from its chain.
func Ensure(dir, name string) error {
	pair, err := load(dir)
	if err == nil && pair == nil {
		pair, err = create(dir, name)
	}
	if err != nil {
		return err
	}
	if err := pair.Leaf.VerifyHostname(name); err != nil {
		return errUnusable(filepath.Join(dir, ChainFile), err)
	}
	ca := pair.Certificate[len(pair.Certificate)-1]
	err = durable.Create(filepath.Join(dir, CAFile), certificatePEM(ca), durable.Public)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// load returns the existing certificate, or nil if a new one can be created.
func load(dir string) (*tls.Certificate, error) {
	chain := filepath.Join(dir, ChainFile)
	ca := filepath.Join(dir, CAFile)
	if _, err := os.Lstat(chain); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(ca); err == nil {
			return nil, errUnusable(ca, errors.New(ChainFile+" is missing"))
		}
		return nil, nil
	}
	chainText, chainErr := boundedfile.Read(chain, maxFileSize)
	keyText, keyErr := boundedfile.Read(filepath.Join(dir, KeyFile), maxFileSize)
	if err := cmp.Or(chainErr, keyErr); err != nil {
		return nil, errUnusable(chain, err)
	}
	pair, err := tls.X509KeyPair(chainText, keyText)
	if err != nil {
		return nil, errUnusable(chain, err)
	}
	return &pair, nil
}

func errUnusable(path string, cause error) error {
	return fmt.Errorf("%s cannot be used (%w): to start again with a new CA, move %s and %s away",
		path, cause, ChainFile, CAFile)
}

// create writes the key first, so that an interruption leaves no certificate without its key.
func create(dir, name string) (*tls.Certificate, error) {
	chain, key, err := issue(name)
	if err != nil {
		return nil, err
	}
	if err := durable.Replace(filepath.Join(dir, KeyFile), key, shareWith(serviceGroup)); err != nil {
		return nil, err
	}
	if err := durable.Create(filepath.Join(dir, ChainFile), chain, durable.Public); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	return &pair, err
}

// shareWith lets a group read a key that root creates.
func shareWith(name string) durable.Permit {
	return func(key *os.File) error {
		group, _ := user.LookupGroup(name) // Without the package, there is no such group.
		if group == nil || os.Geteuid() != 0 {
			return nil
		}
		gid, err := strconv.Atoi(group.Gid)
		if err != nil {
			return err
		}
		if key.Chown(-1, gid) != nil {
			return nil // Root in a container may lack the privilege. Doctor reports a key that the service cannot read.
		}
		return key.Chmod(0o640)
	}
}
