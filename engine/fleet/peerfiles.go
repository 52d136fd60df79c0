package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/control"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
)

// SavePeer writes a peer's file from outside the gateway's process, and reports whether a running gateway has applied
// the file. The client may be nil.
func SavePeer(ctx context.Context, cfg *config.Config, c *control.Client, p *config.Peer) (applied bool, err error) {
	if err := cmp.Or(checkPeersDir(cfg), tabledir.CheckName(p.Name)); err != nil {
		return false, err
	}

	lock, err := replica.LockHub(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer lock.Release()

	apply := func(name string) error {
		present, running, err := syncPeer(ctx, c, name)
		applied = present
		if err == nil && running && !present {
			err = errors.New(
				"the running gateway does not use this peers_dir: name its configuration with -c FILE, or restart it")
		}
		return err
	}

	// A running gateway checks for conflicts itself, which saves reading every file here.
	// A replica cannot, because it may not have seen the latest files yet.
	if _, running, err := syncPeer(ctx, c, p.Name); running && err == nil && !replica.DirOf(cfg).MayBeShared() {
		err = peerdir.Create(cfg.PeersDir, p, apply)
		return applied, err
	}

	dir, err := peerdir.Inspect(cfg)
	if err == nil {
		err = dir.Create(p, apply)
	}
	return applied, err
}

// ForgetPeer deletes a peer's file and its identities at the broker, and reports whether a running
// gateway has disconnected the peer. The client may be nil.
func ForgetPeer(ctx context.Context, cfg *config.Config, c *control.Client, name string) (applied bool, err error) {
	if slices.ContainsFunc(cfg.Peers, func(p config.Peer) bool { return p.Name == name }) {
		return false, advice.Errorf(`%s is a [[peer]] table of the configuration: delete it there, and run "%s"`,
			name, advice.Here("sheaf reload"))
	}
	if err := checkPeersDir(cfg); err != nil {
		return false, err
	}
	if err := tabledir.CheckName(name); err != nil {
		return false, err
	}

	lock, err := replica.LockHub(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer lock.Release()

	var confirmErr error
	site := siteidentity.Site(name)
	text, _ := config.ReadPeerFile(tabledir.Path(cfg.PeersDir, name)) // Without a valid file, the name has to do.
	if p, err := config.ParsePeer(name, text); err == nil {
		site = siteidentity.Peer(p)
		if cfg.Enrol != nil {
			confirmErr = enrol.ConfirmPeer(enrol.Store(cfg.Enrol.Directory), config.TunnelPeer(p).Fingerprints)
		}
	}

	applied, err = removePeerFile(ctx, cfg, c, name)
	if forgetErr := forgetIdentities(cfg, site); forgetErr != nil {
		err = errors.Join(err, fmt.Errorf("deleting the identities of %s: %w", name, forgetErr))
	}
	return applied, errors.Join(err, confirmErr)
}

// forgetIdentities deletes the identities of a removed site, and those that await its replacement.
func forgetIdentities(cfg *config.Config, site siteidentity.Holder) error {
	store := siteidentity.StoreOf(cfg)
	if !store.Exists() {
		return nil
	}

	remaining, _ := peerdir.InspectPeers(cfg)
	err := store.Forget(site, remaining)
	if cfg.Enrol == nil {
		return err
	}

	invitations, _ := enrol.Store(cfg.Enrol.Directory).List() // The identities of unreadable ones expire.
	for _, e := range invitations {
		if e.Name == site.Site && len(e.Replaces) > 0 {
			err = errors.Join(err, store.Delete(siteidentity.Invitation(e.ID, e.Name, e.Expires)))
		}
	}
	return err
}

func removePeerFile(ctx context.Context, cfg *config.Config, c *control.Client, name string) (applied bool, err error) {
	switch err := configedit.RemovePeer(cfg.PeersDir, name); {
	case errors.Is(err, fs.ErrNotExist):
		return false, fmt.Errorf("%s has no file for a peer %q", cfg.PeersDir, name)
	case err != nil:
		return false, err
	}

	present, running, err := syncPeer(ctx, c, name)
	if err == nil && present {
		err = advice.Errorf(`it still has the peer from a [[peer]] table or another directory: run "%s"`,
			advice.Here("sheaf reload"))
	}
	if err != nil {
		return false, fmt.Errorf("the file of %s is deleted, but the gateway has not confirmed its removal: %w",
			name, err)
	}
	return running, nil
}

func checkPeersDir(cfg *config.Config) error {
	if cfg.PeersDir == "" {
		return peerdir.ErrNone
	}
	return nil
}

// syncPeer is like [control.Client.SyncPeer], but it is no error if no gateway is running.
func syncPeer(ctx context.Context, c *control.Client, name string) (present, running bool, err error) {
	if c == nil {
		return false, false, nil
	}
	if present, err = c.SyncPeer(ctx, name); errors.Is(err, control.ErrNotRunning) {
		return false, false, nil
	}
	return present, true, err
}
