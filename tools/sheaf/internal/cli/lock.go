package cli

import (
	"context"
	"sync"

	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/durable"
)

// LockConfig keeps other commands and a hub's replicas from changing a configuration and its peer files. The caller
// reads those files afterwards. It may call unlock more than once.
func LockConfig(ctx context.Context, path string) (unlock func(), err error) {
	unlockDir := durable.LockDir(ctx, path)
	cfg, err := LoadConfig(path)
	if err != nil { // The caller reports that when it reads the file.
		return sync.OnceFunc(unlockDir), nil
	}
	lock, err := replica.LockHub(ctx, cfg)
	if err != nil {
		unlockDir()
		return nil, err
	}
	return sync.OnceFunc(func() {
		lock.Release()
		unlockDir()
	}), nil
}
