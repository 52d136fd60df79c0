package privilege

import (
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/psx"

	"sheaf/engine"
)

// dropCapabilities leaves the process those of its capabilities that are in the mask keep, and
// no way to others (capabilities(7)). Each thread has its own: psx makes a system call on all
// of them, which Go does not where cgo is linked.
func dropCapabilities(keep uint32) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	if _, _, e := psx.Syscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); e != 0 {
		return fmt.Errorf("no_new_privs: %w", e)
	}
	// Without CAP_SETPCAP the bounding set stays, and no_new_privs keeps it out of reach.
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
	sets = [2]unix.CapUserData{{Effective: keep, Permitted: keep}} // none inheritable, and so none ambient
	if _, _, e := psx.Syscall3(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets[0])), 0); e != 0 {
		return fmt.Errorf("capset: %w", e)
	}
	return nil
}

// DeniedAfterDrop is denied on a thread without capabilities, which ends after it.
func DeniedAfterDrop(needs []engine.Need) []engine.Need {
	found := make(chan []engine.Need)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the first never ends, and /proc/self goes by it
			defer runtime.UnlockOSThread()
			found <- DeniedAfterDrop(needs)
			return
		}
		var none [2]unix.CapUserData
		_ = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]) // anybody may have less
		found <- denied(needs)
	}()
	return <-found
}
