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

// These are the names of the files of a site's certificate, which lie beside its configuration.
const (
	siteCAFile    = "tls-ca.crt"
	siteChainFile = "tls-server.crt"
	siteKeyFile   = "tls-server.key"
)

// maxSiteCertFile limits each of the files. Those that this package writes have about 1 KiB.
const maxSiteCertFile = 1 << 20

// serviceGroup is the group as which the packaged service runs.
const serviceGroup = "sheaf"

// checkSiteCertDir returns the error that existing files would cause in [ensureSiteCert] for any name.
func checkSiteCertDir(dir string) error {
	_, err := loadSiteCert(dir)
	return err
}

// ensureSiteCert creates the files for a name that has passed [checkHostName]. It keeps an existing certificate,
// which devices may trust already, and restores siteCAFile from its chain.
func ensureSiteCert(dir, name string) error {
	pair, err := loadSiteCert(dir)
	if err == nil && pair == nil {
		pair, err = createSiteCert(dir, name)
	}
	if err != nil {
		return err
	}
	if err := pair.Leaf.VerifyHostname(name); err != nil {
		return errUnusableSiteCert(filepath.Join(dir, siteChainFile), err)
	}
	ca := pair.Certificate[len(pair.Certificate)-1]
	err = durable.Create(filepath.Join(dir, siteCAFile), certificatePEM(ca), durable.Public)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// loadSiteCert returns the existing certificate, or nil if a new one can be created.
func loadSiteCert(dir string) (*tls.Certificate, error) {
	chain := filepath.Join(dir, siteChainFile)
	ca := filepath.Join(dir, siteCAFile)
	if _, err := os.Lstat(chain); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(ca); err == nil {
			return nil, errUnusableSiteCert(ca, errors.New(siteChainFile+" is missing"))
		}
		return nil, nil
	}
	chainText, chainErr := boundedfile.Read(chain, maxSiteCertFile)
	keyText, keyErr := boundedfile.Read(filepath.Join(dir, siteKeyFile), maxSiteCertFile)
	if err := cmp.Or(chainErr, keyErr); err != nil {
		return nil, errUnusableSiteCert(chain, err)
	}
	pair, err := tls.X509KeyPair(chainText, keyText)
	if err != nil {
		return nil, errUnusableSiteCert(chain, err)
	}
	return &pair, nil
}

func errUnusableSiteCert(path string, cause error) error {
	return fmt.Errorf("%s cannot be used (%w): to start again with a new CA, move %s and %s away",
		path, cause, siteChainFile, siteCAFile)
}

// createSiteCert writes the key first, so that an interruption leaves no certificate without its key.
func createSiteCert(dir, name string) (*tls.Certificate, error) {
	chain, key, err := issueSiteCert(name)
	if err != nil {
		return nil, err
	}
	if err := durable.Replace(filepath.Join(dir, siteKeyFile), key, shareWith(serviceGroup)); err != nil {
		return nil, err
	}
	if err := durable.Create(filepath.Join(dir, siteChainFile), chain, durable.Public); err != nil {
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
