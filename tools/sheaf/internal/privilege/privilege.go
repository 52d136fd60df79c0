// Package privilege drops the capabilities that a running gateway does not need, and finds the
// files that become inaccessible as a result.
package privilege

import (
	"errors"
	"fmt"
	"log/slog"
	"syscall"

	"sheaf/engine"
	"sheaf/netstack/system"
	"sheaf/netstack/vsock"
)

// CapNetAdmin is CAP_NET_ADMIN of capabilities(7).
const CapNetAdmin = 12

// Drop gives up, for good, all that a gateway which is set up does not need, and tells
// what it cannot open any more: in the log, or as the error where it cannot do without.
func Drop(cfg *engine.Config, path string, log *slog.Logger) error {
	needs := cfg.Needs(path)
	var keep uint32
	if cfg.TUN != nil {
		keep = 1 << CapNetAdmin // routes change, and are put back
	}
	if err := dropCapabilities(keep); err != nil {
		return fmt.Errorf("giving up privileges: %w", err)
	}
	for _, n := range denied(needs) {
		if n.Vital {
			return fmt.Errorf("%s; %s", Describe(n), Fix)
		}
		log.Warn("a file is out of reach", "why", Describe(n), "mend", Fix)
	}
	for _, f := range cfg.Forward { // unlike one of TCP, this is bound anew whenever its server is back
		if a, err := vsock.ParseAddr(f.From); err == nil && a.Path == "" && a.Port < 1024 {
			log.Warn("a forward will not listen where the kernel has vsock: choose a port from 1024 on", "from", f.From)
		}
	}
	return nil
}

// denied returns the needs that the calling thread has no permission for.
func denied(needs []engine.Need) (out []engine.Need) {
	for _, n := range needs {
		if errors.Is(system.Access(n.Path, n.Access), syscall.EACCES) {
			out = append(out, n)
		}
	}
	return out
}

// Describe says what comes of a need that is denied, and mendLack what to do about it.
func Describe(n engine.Need) string {
	return fmt.Sprintf("%s will fail: a running gateway has no privilege over files, and no permission for %s", n.For, n.Path)
}

const Fix = "let the gateway's user, root too, at it and through the folders above it, by chown or setfacl"
