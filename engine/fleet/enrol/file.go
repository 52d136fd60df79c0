package enrol

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/engine/config/configedit"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/system"
	"sheaf/tunnel"
)

// keyName is the usual name of the key file beside the configuration. The systemd unit expects it.
const keyName = "key"

// A configDir is the directory of a gateway's configuration file and key.
type configDir struct {
	*os.Root
	file   string // file is the path of the configuration.
	layout layout
}

// openConfigDir returns the directory of a configuration file, once it is known to be writable.
func openConfigDir(file string) (configDir, error) {
	root, err := durable.EnsureDir(filepath.Dir(file), 0o755)
	if err != nil {
		return configDir{}, err
	}
	if err := system.Access(root.Name(), system.Write); err != nil {
		root.Close()
		return configDir{}, fmt.Errorf("writing to %s: %w", root.Name(), err)
	}
	return configDir{root, file, layoutOf(file)}, nil
}

// ensureKey loads the key, and creates it first if there is none.
func (d configDir) ensureKey() (tunnel.Key, error) {
	path := filepath.Join(d.Name(), d.layout.key())
	key, err := tunnel.LoadKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if key, err = tunnel.GenerateKey(); err != nil {
		return key, err
	}
	err = d.create(func() error { return key.Save(path) }, d.layout.key())
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return key, err
	}
	return tunnel.LoadKey(path) // A concurrent command may have been faster.
}

// writeConfig creates the configuration file. It holds no secret, and the service must read it.
func (d configDir) writeConfig(text []byte) error { return d.createPublic(filepath.Base(d.file), text) }

func (d configDir) createPublic(name string, text []byte) error {
	return d.create(func() error { return durable.CreateIn(d.Root, name, text, durable.Public) }, name)
}

// create calls write, which must fail if the named file exists, and records that file for a purge.
func (d configDir) create(write func() error, name string) error {
	defer durable.LockDir(context.Background(), d.file)() // Replicas may start at once.
	if err := write(); err != nil {
		return err
	}
	return configedit.RecordWritten(filepath.Clean(d.file), filepath.Join(filepath.Dir(d.file), name))
}
