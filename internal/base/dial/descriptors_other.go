//go:build !unix

package dial

import "syscall"

// SpareDescriptors does nothing, because this system has no limit of open files.
func SpareDescriptors(_, _ string, _ syscall.RawConn) error { return nil }
