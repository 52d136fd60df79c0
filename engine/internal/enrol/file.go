package enrol

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/internal/durable"
	"sheaf/netstack/system"
	"sheaf/tunnel"
)

// inheritOwner gives what root has created to the owner of its directory. Root issues
// invitations, but the gateway that redeems them may run as another user.
func inheritOwner(dir *os.Root, chown func(uid, gid int) error) error {
	info, err := dir.Stat(".")
	if err != nil {
		return err
	}
	if uid, gid, ok := system.Owner(info); ok && uid != 0 && os.Geteuid() == 0 {
		return chown(uid, gid)
	}
	return nil
}

// ensureDir opens a directory. If it is missing, ensureDir creates it and any missing parents
// with the given mode, whatever the umask, and with the owner of the existing parent.
func ensureDir(path string, mode fs.FileMode) (*os.Root, error) {
	path = filepath.Clean(path)
	if dir, err := os.OpenRoot(path); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(path) == path {
		return dir, err
	}
	parent, err := ensureDir(filepath.Dir(path), mode)
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	name := filepath.Base(path)
	if err = parent.Mkdir(name, mode); err == nil {
		err = errors.Join(parent.Chmod(name, mode), inheritOwner(parent, func(uid, gid int) error { return parent.Lchown(name, uid, gid) }))
	}
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = durable.SyncDir(parent)
	}
	if err != nil {
		return nil, fmt.Errorf("creating %s: %w", path, err)
	}
	return parent.OpenRoot(name)
}

// keyName is the name of the key file beside the configuration. The systemd unit expects it.
const keyName = "key"

// A configDir is the directory of a gateway's configuration file and key.
type configDir struct{ *os.Root }

// openConfigDir returns the directory of a configuration file, once it is known to be writable.
func openConfigDir(file string) (configDir, error) {
	root, err := ensureDir(filepath.Dir(file), 0o755)
	if err != nil {
		return configDir{}, err
	}
	if err := system.Access(root.Name(), system.Write); err != nil {
		root.Close()
		return configDir{}, fmt.Errorf("writing to %s: %w", root.Name(), err)
	}
	return configDir{root}, nil
}

// ensureKey loads the key, and creates it first if there is none.
func (d configDir) ensureKey() (tunnel.Key, error) {
	path := filepath.Join(d.Name(), keyName)
	key, err := tunnel.LoadKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if key, err = tunnel.GenerateKey(); err != nil {
		return key, err
	}
	if err := key.Save(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return key, err
	}
	return tunnel.LoadKey(path) // A concurrent command may have been faster.
}

// writeConfig creates the configuration file. It holds no secret, and the service must read it.
func (d configDir) writeConfig(path string, text []byte) error {
	return durable.CreateIn(d.Root, filepath.Base(path), text, durable.Public)
}
