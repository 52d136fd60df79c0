// Package privilege drops the capabilities that a running gateway does not need, and finds the
// files that become inaccessible as a result.
package privilege

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/base/system"
	"sheaf/netstack/vsock/vsockaddr"
)

// CapNetAdmin is CAP_NET_ADMIN of capabilities(7).
const CapNetAdmin = 12

// Drop permanently drops the capabilities that a gateway does not need after start-up. It returns
// an error if an essential file becomes inaccessible, and logs a warning for any other.
func Drop(cfg *engine.Config, path string, log *slog.Logger) error {
	needs := cfg.Needs(path)
	var keep uint32
	if cfg.TUN != nil {
		keep = 1 << CapNetAdmin // The gateway still has to change and restore routes.
	}
	if err := dropCapabilities(keep); err != nil {
		return fmt.Errorf("dropping privileges: %w", err)
	}
	for _, n := range Denied(needs) {
		if n.Vital {
			return fmt.Errorf("%s; %s", Describe(n), Fix)
		}
		log.Warn("a file is not accessible", "why", Describe(n), "mend", Fix)
	}
	for _, f := range cfg.Forward { // A vsock listener is bound again whenever its server returns.
		if a, err := vsockaddr.Parse(f.From); err == nil && a.Path == "" && a.Port < 1024 {
			log.Warn("a forward cannot listen on a privileged kernel vsock port: use port 1024 or higher",
				"from", f.From)
		}
	}
	return nil
}

// A User holds the credentials with which a gateway opens files.
type User struct {
	UID, GID int
	Groups   []int
	// Root leads to the gateway's own view of the file system, if it runs in a sandbox.
	Root string
}

// IsCurrent reports whether this process runs as the user.
func (u User) IsCurrent() bool { return u.UID == os.Geteuid() }

// Denied returns the files that the calling thread has no permission to access.
func Denied(needs []config.Need) (out []config.Need) {
	for _, n := range needs {
		if err := system.Access(n.Path, n.Access); errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EROFS) {
			out = append(out, n)
		}
	}
	return out
}

// Describe explains the consequence of an inaccessible file.
func Describe(n config.Need) string {
	return fmt.Sprintf("%s will fail: after dropping privileges, the gateway has no permission for %s", n.For, n.Path)
}

// Fix says how to make a file accessible to the gateway.
const Fix = "use chown or setfacl to give the gateway's user (even root) access to the file and its parent directories"
