package tlsterm

import (
	"fmt"
	"sync"

	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/credentials/clientcert"
)

// A clientCA holds the CA that has issued the devices' certificates, and reloads it from its files.
// The zero value has no CA. A clientCA is safe for concurrent use.
type clientCA struct {
	mu    sync.Mutex
	files brokercert.Files
	// pair and authority are nil until the files have been read.
	pair      *brokercert.Pair
	authority *clientcert.Authority
	reads     readFaults
}

// setFiles replaces the paths of the CA's files, which are zero if there is no CA. If the paths have changed,
// it forgets the previous CA and reports true.
func (c *clientCA) setFiles(files brokercert.Files) (isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if files == c.files {
		return false
	}
	c.files = files
	c.pair = nil
	c.authority = nil
	c.reads = readFaults{}
	return true
}

// poll reads the files again, and reports whether they hold a new CA. Invalid files leave the previous CA in use. The
// error is set only by the first call that finds a lasting fault.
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

// use makes a certificate and its key the current CA, unless they cannot act as a CA. The caller holds mu.
func (c *clientCA) use(pair *brokercert.Pair) error {
	authority, err := clientcert.NewAuthority(&pair.Certificate)
	if err != nil {
		return fmt.Errorf("%s: %w", c.files.Certificate, err)
	}
	c.pair = pair
	c.authority = authority
	return nil
}

// current returns the CA, or nil.
func (c *clientCA) current() *clientcert.Authority {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.authority
}

// status reports whether the CA was read from the stored copy of its files, and returns the fault if the files are
// unusable.
func (c *clientCA) status() (isCopy bool, fault error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reads.lasting != nil {
		fault = fmt.Errorf("the client CA cannot be used: %w", c.reads.lasting)
	}
	return c.pair != nil && c.pair.IsCopy, fault
}

// readFaults tracks the failures to read a certificate and its key.
type readFaults struct {
	// lasting is the error if reading has failed twice in a row, or once before any pair was read.
	// last is the result of the last attempt.
	lasting, last error
}

// note records the result of an attempt to read the files. It returns the error only when a lasting fault begins. A
// renewal cannot replace both files at once, so a single failure is ignored if an earlier pair is still in use.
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
