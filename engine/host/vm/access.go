package vm

import (
	"os"
	"path/filepath"

	"sheaf/engine/config"
	"sheaf/internal/base/acl"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/system"
)

// grantAccess lets the user of a port's hypervisor connect to the socket that the gateway has created.
func grantAccess(p *config.VMPort) error {
	user, err := acl.LookUp(p.User)
	if err != nil {
		return err
	}
	if err := acl.Grant(p.Path(), user.UID, system.Read|system.Write); err != nil {
		return err
	}
	// A reboot removes the gateway's own directory, which returns closed under a strict umask. Any other directory is
	// left to its owner.
	if !controlpath.IsManaged(config.DefaultControlPath(), p.Path()) {
		return nil
	}
	dir := filepath.Dir(p.Path())
	if info, err := os.Stat(dir); err != nil || info.Mode()&system.Search != 0 {
		return err
	}
	return acl.Grant(dir, user.UID, system.Search)
}
