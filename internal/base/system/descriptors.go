package system

import (
	"errors"
	"os"
	"syscall"
)

// LacksDescriptors reports whether an error means that the process or the system has no file descriptor left.
func LacksDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// HasDescriptors reports whether the process can open n further files.
func HasDescriptors(n int) bool {
	for ; n > 0; n -= 2 {
		r, w, err := os.Pipe() // Unlike a file, a pipe can be opened in any sandbox.
		if err != nil {
			return !LacksDescriptors(err)
		}
		defer r.Close()
		defer w.Close()
	}
	return true
}
