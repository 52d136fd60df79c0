package privilege

import (
	"fmt"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/psx"
)

// dropCapabilities permanently drops all capabilities outside the mask keep; see capabilities(7).
// They are per thread, so psx makes each system call on all threads. Go cannot do that with cgo.
func dropCapabilities(keep uint32) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	if _, _, e := psx.Syscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); e != 0 {
		return fmt.Errorf("no_new_privs: %w", e)
	}
	// Without CAP_SETPCAP the bounding set cannot change, but no_new_privs prevents its use.
	if sets[0].Effective&(1<<unix.CAP_SETPCAP) != 0 {
		for c := range uintptr(64) {
			if has, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, c, 0, 0, 0); has != 1 || keep>>c&1 != 0 {
				continue
			}
			if _, _, e := psx.Syscall6(unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, c, 0, 0, 0, 0); e != 0 {
				return fmt.Errorf("bounding set: %w", e)
			}
		}
	}
	keep &= sets[0].Permitted
	// An empty inheritable set also clears the ambient set.
	sets = [2]unix.CapUserData{{Effective: keep, Permitted: keep}}
	if _, _, e := psx.Syscall3(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)),
		uintptr(unsafe.Pointer(&sets[0])), 0); e != 0 {
		return fmt.Errorf("capset: %w", e)
	}
	return nil
}

// ForNetworkTool returns the attributes with which a gateway passes CAP_NET_ADMIN to a program that it starts.
func ForNetworkTool() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{AmbientCaps: []uintptr{CapNetAdmin}}
}
