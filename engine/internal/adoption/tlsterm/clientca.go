package tlsterm

import (
	"fmt"
	"sync"

	"sheaf/internal/base/brokercert"
	"sheaf/internal/base/clientcert"
)

// A clientCA follows the files of the CA that has issued the devices' certificates. The zero value has none, and is
// safe for concurrent use.
type clientCA struct {
	mu    sync.Mutex
	files brokercert.Files
	// pair and authority are nil until the files have been read.
	pair      *brokercert.Pair
	authority *clientcert.Authority
	reads     readFaults
}

// setFiles replaces the files, which are zero if there is no CA. It forgets the key from the earlier ones, and reports
// whether they were others.
func (c *clientCA) setFiles(files brokercert.Files) (isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if files == c.files {
		return false
	}
	c.files, c.pair, c.authority, c.reads = files, nil, nil, readFaults{}
	return true
}

// poll reads the files again, and reports whether they hold a new CA. Invalid ones leave the previous CA in use. The
// error is set only when a fault begins.
func (c *clientCA) poll() (isNew bool, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files.Certificate == "" {
		return false, nil
	}
	pair, err := c.files.Read(c.pair)
	if err == nil && pair != c.pair {
		err = c.use(pair)
		isNew = err == nil
	}
	return isNew, c.reads.note(err, c.pair != nil)
}

// use makes a pair the current CA, if it can be one. The caller holds mu.
func (c *clientCA) use(pair *brokercert.Pair) error {
	authority, err := clientcert.NewAuthority(&pair.Certificate)
	if err != nil {
		return fmt.Errorf("%s: %w", c.files.Certificate, err)
	}
	c.pair, c.authority = pair, authority
	return nil
}

// current returns the CA, or nil.
func (c *clientCA) current() *clientcert.Authority {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.authority
}

// status reports whether the CA comes from the copy of its files, and why those cannot be used.
func (c *clientCA) status() (isCopy bool, fault error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reads.lasting != nil {
		fault = fmt.Errorf("the client CA cannot be used: %w", c.reads.lasting)
	}
	return c.pair != nil && c.pair.IsCopy, fault
}

// readFaults follows the attempts to read a certificate and its key.
type readFaults struct {
	// lasting is why the files could not be read twice in a row, and last the result of the last attempt.
	lasting, last error
}

// note records the result of an attempt, and returns it if a lasting fault begins with it. A renewal cannot replace both
// files at once, so one failure proves nothing while there is an earlier pair.
func (f *readFaults) note(err error, hasPair bool) (begun error) {
	previous := *f
	*f = readFaults{last: err}
	if previous.last == nil && hasPair {
		return nil
	}
	f.lasting = err
	if previous.lasting != nil {
		return nil
	}
	return err
}
