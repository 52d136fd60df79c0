package replica

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	heartbeatDir = "replicas"
	// pollInterval is the time between two heartbeats, and between two looks at the request to reload.
	pollInterval = time.Second
	// maxSilentPolls is the number of polls after which an unchanged heartbeat is deleted.
	maxSilentPolls = 10
)

// MayBeShared reports whether several gateways may be using the directory. That includes a single hub in the first
// seconds after a crash, and a file server that fails.
func (d Dir) MayBeShared() bool {
	if d == "" {
		return false
	}
	paths, err := d.list(heartbeatDir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return false
	}
	return err != nil || len(paths) > 1
}

// provesUnshared reports whether at most one gateway uses the directory. If there are several heartbeats, it watches
// them for as long as a member would, because crashes leave theirs behind. It reports false if ctx ends first.
func (d Dir) provesUnshared(ctx context.Context) bool {
	first := map[string]string{} // first has the nonces by path.
	for polls := 0; d.MayBeShared(); polls++ {
		paths, err := d.list(heartbeatDir)
		running := 0
		for _, path := range paths {
			nonce := readNote(path).Nonce
			if polls == 0 {
				first[path] = nonce
			}
			// An unreadable file may be changing.
			if isRunning := nonce == "" || nonce != first[path]; isRunning && !isGone(path) {
				running++
			}
		}
		if err != nil || running > 1 {
			return false
		}
		if polls == maxSilentPolls {
			return true
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// A Member makes a gateway known to the other replicas, and counts them. It repeats its heartbeat only while it
// sees another, so a single hub does not wear out flash memory.
type Member struct {
	dir  Dir
	path string // path names the member's own heartbeat.
	log  *slog.Logger

	// others has the IDs of the other running replicas. It is never nil.
	others atomic.Pointer[[]string]
	// met is closed by meet when the first of them has been seen.
	met  chan struct{}
	meet func()
	// seen has the other heartbeats by path. Only Run uses it.
	seen map[string]heartbeat
}

// A heartbeat is what a member knows of another's file.
type heartbeat struct {
	nonce       string
	silentPolls int
	// hasChanged tells a running replica from a file that a crash or a backup has left.
	hasChanged bool
}

// NewMember returns a member that does nothing until [Member.Run] is called.
func NewMember(dir Dir, log *slog.Logger) *Member {
	m := &Member{dir: dir, path: filepath.Join(dir.path(heartbeatDir), rand.Text()), log: log, met: make(chan struct{})}
	m.meet = sync.OnceFunc(func() { close(m.met) })
	m.others.Store(new([]string))
	return m
}

// Others returns the number of other replicas that are running.
func (m *Member) Others() int { return len(m.otherIDs()) }

func (m *Member) otherIDs() []string { return *m.others.Load() }

// awaitOthers waits until the gateway has seen another replica. It reports false if ctx ends first.
func (m *Member) awaitOthers(ctx context.Context) bool {
	select {
	case <-m.met:
		return true
	case <-ctx.Done():
		return false
	}
}

// Run exchanges heartbeats until ctx ends.
func (m *Member) Run(ctx context.Context) {
	if m.dir == "" {
		return
	}
	defer os.Remove(m.path)
	m.beat()
	poll(ctx, pollInterval, m.exchange)
}

func (m *Member) beat() {
	if err := writeNote(m.path, note{}); err != nil { // A hub that enrols no sites may have a read-only directory.
		m.log.Debug("cannot write the heartbeat for other replicas", "err", err)
	}
}

func (m *Member) exchange() {
	paths, err := m.dir.list(heartbeatDir)
	if errors.Is(err, fs.ErrNotExist) && len(m.seen) > 0 { // The directory has been deleted under running replicas.
		m.beat()
	}
	if err != nil {
		return
	}
	if !slices.Equal(paths, []string{m.path}) {
		m.beat()
	}
	previous := m.seen
	m.seen = map[string]heartbeat{}
	var running []string
	for _, path := range paths {
		if path == m.path {
			continue
		}
		h, isKnown := previous[path]
		h.silentPolls++
		if n := readNote(path); n.Nonce != h.nonce && n.Nonce != "" {
			h = heartbeat{nonce: n.Nonce, hasChanged: isKnown}
		}
		if h.silentPolls >= maxSilentPolls {
			_ = os.Remove(path) // Another replica may have been faster.
			continue
		}
		m.seen[path] = h
		if h.hasChanged {
			running = append(running, filepath.Base(path))
			m.meet()
		}
	}
	before := m.others.Swap(&running)
	if len(*before) != len(running) {
		m.log.Info("the number of replicas has changed", "replicas", len(running)+1)
	}
}

// poll calls step after each interval until ctx ends.
func poll(ctx context.Context, interval time.Duration, step func()) {
	for tick := time.Tick(interval); ; {
		select {
		case <-tick:
			step()
		case <-ctx.Done():
			return
		}
	}
}
