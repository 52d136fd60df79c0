package configedit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/durable"
)

// CreatePeer writes a peer's file to a directory and reports whether the file is new. It never
// overwrites: if the file describes a different peer, the error matches [fs.ErrExist].
func CreatePeer(directory string, p *config.Peer) (created bool, err error) {
	text, err := config.MarshalPeer(p)
	if err != nil {
		return false, err
	}
	path := tabledir.Path(directory, p.Name)
	// The file holds no secret, and the gateway may run as another user than the caller.
	err = durable.Create(path, text, durable.Public)
	switch {
	case err == nil:
		return true, nil
	case describes(path, p.Name, text):
		return false, nil
	case errors.Is(err, fs.ErrExist):
		return false, fmt.Errorf("%s: %w with other settings: edit it, or remove the peer first", path, fs.ErrExist)
	}
	return false, err
}

// describes reports whether a peer file has the same meaning as the marshalled text.
func describes(path, name string, text []byte) bool {
	if info, _ := tabledir.Stat(path); info == nil {
		return false
	}
	have, err := config.ReadPeerFile(path)
	if err != nil {
		return false
	}
	p, err := config.ParsePeer(name, have)
	if err != nil {
		return false
	}
	have, err = config.MarshalPeer(p)
	return err == nil && bytes.Equal(have, text)
}

// RemovePeer deletes a peer's file from a directory.
func RemovePeer(directory, name string) error {
	if err := tabledir.CheckName(name); err != nil {
		return err
	}
	return durable.Remove(tabledir.Path(directory, name))
}
