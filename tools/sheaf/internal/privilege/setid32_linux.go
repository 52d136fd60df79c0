//go:build 386 || arm

package privilege

import "golang.org/x/sys/unix"

// On these architectures the original system calls take 16-bit IDs.
const (
	sysSetresuid = unix.SYS_SETRESUID32
	sysSetresgid = unix.SYS_SETRESGID32
)
