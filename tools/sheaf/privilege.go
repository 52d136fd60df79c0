package main

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/psx"

	"sheaf/engine"
	"sheaf/netstack/vsock"
)

// confine gives up, for good, all that a gateway which is set up does not need, and tells
// what it cannot open any more: in the log, or as the error where it cannot do without.
func confine(cfg *engine.Config, path string, log *slog.Logger) error {
	needs := cfg.Needs(path)
	var keep uint32
	if cfg.TUN != nil {
		keep = 1 << unix.CAP_NET_ADMIN // routes change, and are put back
	}
	if err := dropCapabilities(keep); err != nil {
		return fmt.Errorf("giving up privileges: %w", err)
	}
	for _, n := range denied(needs) {
		if n.Vital {
			return fmt.Errorf("%s; %s", lack(n), mendLack)
		}
		log.Warn("a file is out of reach", "why", lack(n), "mend", mendLack)
	}
	for _, f := range cfg.Forward { // unlike one of TCP, this is bound anew whenever its server is back
		if a, err := vsock.ParseAddr(f.From); err == nil && a.Path == "" && a.Port < 1024 {
			log.Warn("a forward will not listen where the kernel has vsock: choose a port from 1024 on", "from", f.From)
		}
	}
	return nil
}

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

// denied returns the needs that the calling thread has no permission for.
func denied(needs []engine.Need) (out []engine.Need) {
	for _, n := range needs {
		if errors.Is(unix.Access(n.Path, n.Access), unix.EACCES) {
			out = append(out, n)
		}
	}
	return out
}

// deniedWithoutPrivilege is denied on a thread without capabilities, which ends after it.
func deniedWithoutPrivilege(needs []engine.Need) []engine.Need {
	found := make(chan []engine.Need)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the first never ends, and /proc/self goes by it
			defer runtime.UnlockOSThread()
			found <- deniedWithoutPrivilege(needs)
			return
		}
		var none [2]unix.CapUserData
		_ = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]) // anybody may have less
		found <- denied(needs)
	}()
	return <-found
}

// lack says what comes of a need that is denied, and mendLack what to do about it.
func lack(n engine.Need) string {
	return fmt.Sprintf("%s will fail: a running gateway has no privilege over files, and no permission for %s", n.For, n.Path)
}

const mendLack = "let the gateway's user, root too, at it and through the folders above it, by chown or setfacl"

// checkNeeds looks at files as a gateway does that has given up its privileges.
func (d *doctor) checkNeeds() {
	for _, n := range deniedWithoutPrivilege(d.cfg.Needs(d.path)) {
		say := d.warn
		if n.Vital {
			say = d.fail
		}
		say("privileges", mendLack, "%s", lack(n))
	}
}
