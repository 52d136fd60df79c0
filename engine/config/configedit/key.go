package configedit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
	"sheaf/tunnel"
)

// ErrChanged reports that another program changed or deleted a file that was being edited.
var ErrChanged = errors.New("another program has just changed the file")

// ReplaceKey makes key the only fingerprint in the file of a peer, which must have the settings p.
// The rest of the text stays as it is. The function undo restores the previous text.
func ReplaceKey(directory string, p *config.Peer, key tunnel.Fingerprint) (undo func() error, err error) {
	path := tabledir.Path(directory, p.Name)
	before, err := config.ReadPeerFile(path)
	if err != nil {
		return nil, err
	}
	want := *p
	want.Fingerprint = config.Fingerprints{key.String()}
	text, _ := SetStrings(string(usertext.Decode(before)), Table{}, "fingerprint", key.String())
	if have, err := config.ParsePeer(p.Name, before); err != nil || !reflect.DeepEqual(have, p) {
		return nil, fmt.Errorf("%s: %w", path, ErrChanged)
	}
	// Parsing the result guards against layouts that the edit does not handle.
	if have, err := config.ParsePeer(p.Name, []byte(text)); err != nil || !reflect.DeepEqual(have, &want) {
		return nil, fmt.Errorf("%s: could not change the fingerprint; set it to %v by hand", path, key)
	}
	if err := swapPeerFile(path, before, []byte(text)); err != nil {
		return nil, err
	}
	return func() error { return swapPeerFile(path, []byte(text), before) }, nil
}

// swapPeerFile replaces the text of a peer file unless it has changed, so that it cannot undo an
// operator's edit or bring back a peer that was removed.
func swapPeerFile(path string, from, to []byte) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(target)
	if err != nil {
		return err
	}
	permit := func(f *os.File) error {
		// The packaged gateway may not change owners. It then keeps the file, as it does with
		// those of the sites that it enrols.
		if err := copyOwner(f, target, info); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return copyPermissions(f, target, info)
	}
	return durable.ReplaceIf(target, to, permit, func() error {
		if now, err := config.ReadPeerFile(path); err != nil || string(now) != string(from) {
			return ErrChanged
		}
		return nil
	})
}
