package peerdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/durable"
)

// ErrNone reports that a configuration has no peer directory.
var ErrNone = errors.New(
	`peers_dir is not set: add peers_dir = "peers" above the first table of the configuration, and restart the gateway`)

// Create writes the file of a new peer and calls apply, which puts the named peer's file into
// effect. If that fails, Create deletes the file and calls apply again.
func Create(directory string, p *config.Peer, apply func(name string) error) error {
	created, err := configedit.CreatePeer(directory, p)
	if err != nil {
		return err
	}
	if err = apply(p.Name); err != nil && created {
		err = errors.Join(err, configedit.RemovePeer(directory, p.Name))
		_ = apply(p.Name) // Otherwise the next poll notices that the file is gone.
	}
	return err
}

// Create is like the function [Create], but writes nothing if the peer conflicts with a known one.
// It also creates the directory for the first peer.
func (d *Dir) Create(p *config.Peer, apply func(name string) error) error {
	if d.path == "" {
		return ErrNone
	}
	if !d.Has(p.Name) {
		if err := d.index.Add(p); err != nil {
			return err
		}
		d.index.Remove(p)
	}
	// If a directory with files has disappeared for a while, an empty one would remove all peers.
	if len(d.files) == 0 {
		if err := makeDirectory(d.path); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return Create(d.path, p, apply)
}

// makeDirectory ignores the umask, because the gateway may run as another user than the caller.
func makeDirectory(path string) error {
	if err := os.Mkdir(path, 0o755); err != nil {
		return err
	}
	return errors.Join(os.Chmod(path, 0o755), durable.SyncParent(filepath.Clean(path)))
}
