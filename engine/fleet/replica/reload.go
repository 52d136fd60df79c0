package replica

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"sheaf/engine/config"
	"sheaf/internal/base/boundedfile"
)

const reloadFile = "reload"

var errEdited = errors.New(
	`the configuration differs from the one that another replica has applied: run "sheaf reload" once it is complete`)

// RequestReload asks all replicas to apply the present text of the configuration's file. A single hub leaves
// the request too, for a replica that has read the file but has no heartbeat yet. It then ignores any error.
func RequestReload(cfg *config.Config) error {
	dir := DirOf(cfg)
	if cfg.File() == "" || dir == "" {
		return nil
	}
	if _, err := dir.list(heartbeatDir); errors.Is(err, fs.ErrNotExist) { // No gateway has run yet.
		return nil
	}
	digest, err := digestOf(cfg.File())
	if err == nil {
		err = writeNote(dir.path(reloadFile), note{Digest: digest})
	}
	if err != nil && dir.MayBeShared() {
		return fmt.Errorf("the other replicas were not asked to reload: %w", err)
	}
	return nil
}

func digestOf(file string) (string, error) {
	Revalidate(filepath.Dir(file))
	text, err := boundedfile.Read(file, config.MaxFileSize)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", sha256.Sum256(text)), nil
}

// FollowReloads calls reload once for each request, until ctx ends. A request waits while the configuration file has
// another text, so that an unfinished edit is never applied. For the same reason, reload must call verify between
// reading the file and applying it.
//
// A new replica also follows the last request, which may be younger than the text that the replica has read.
func (m *Member) FollowReloads(ctx context.Context, file string, reload func(verify func() error)) {
	if file == "" || !m.awaitOthers(ctx) {
		return
	}
	var followed, postponed string
	poll(ctx, pollInterval, func() {
		Revalidate(string(m.dir))
		request := readNote(m.dir.path(reloadFile))
		if request.Nonce == followed || request.Nonce == "" {
			return
		}
		verify := func() error {
			digest, err := digestOf(file)
			if err == nil && digest != request.Digest {
				return errEdited
			}
			return err
		}
		switch err := verify(); {
		case err == nil:
			followed = request.Nonce
			reload(verify)
		case request.Nonce != postponed:
			postponed = request.Nonce
			m.log.Warn("not reloading with the other replicas", "err", err)
		}
	})
}
