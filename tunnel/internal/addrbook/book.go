// Package addrbook remembers where peers are: the resolved addresses of an endpoint, and
// each peer's last working address in a state file that survives restarts.
package addrbook

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/versioned"
)

const (
	// version is the format version of the state file.
	version = 1
	// maxFileSize leaves room for 100,000 peers.
	maxFileSize = 64 << 20

	// Changes are collected until they pause for writeDelay, but at most for
	// maxWriteDelay, so one write covers a fleet that connects together. To spare
	// flash storage, writes are limited to a burst of writeBurst and then one
	// every writeInterval.
	writeDelay    = time.Second
	maxWriteDelay = time.Minute
	writeBurst    = 6
	writeInterval = 10 * time.Minute
)

var fileFormat = versioned.Format{Version: version, Layout: versioned.Line, DirMode: 0o700}

// An Entry is the address at which a peer last authenticated.
type Entry struct {
	Remote netip.AddrPort `json:"remote"`
	// Local is the address that the peer dialed, if it was the initiator.
	Local netip.Addr `json:"local,omitzero"`
	// Endpoint is the configured endpoint that led to Remote, if this gateway dialed.
	Endpoint string `json:"endpoint,omitempty"`
}

type file struct {
	versioned.Version `json:"version"`
	Peers             map[string]Entry `json:"peers"`
}

// A Book maps peer names to entries. Its file is only a cache, so failures to read or write
// it are logged and otherwise ignored.
type Book struct {
	path    string
	log     *slog.Logger
	changed chan struct{}

	mu      sync.Mutex
	entries map[string]Entry
	dirty   bool
}

// Open reads the file at path. With an empty path the book lives in memory only. It does so
// too if the path holds anything but a state file of this version, which is left untouched.
func Open(path string, log *slog.Logger) *Book {
	b := &Book{path: path, log: log, changed: make(chan struct{}, 1), entries: map[string]Entry{}}
	if path == "" {
		return b
	}
	data, err := boundedfile.Read(path, maxFileSize)
	if err == nil && len(data) > 0 {
		err = b.parse(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot use the state file; peer addresses will not survive a restart", "path", path, "err", err)
		b.path = ""
	}
	return b
}

func (b *Book) parse(data []byte) error {
	var f file
	if err := fileFormat.Unmarshal(data, &f); err != nil {
		return err
	}
	maps.Copy(b.entries, f.Peers)
	return nil
}

// Get returns a peer's entry, or the zero Entry.
func (b *Book) Get(peer string) Entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entries[peer]
}

// Len returns the number of entries.
func (b *Book) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.entries)
}

// Put replaces a peer's entry. The zero Entry removes it.
func (b *Book) Put(peer string, e Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.entries[peer] == e {
		return
	}
	b.entries[peer] = e
	b.dirty = true
	if e == (Entry{}) {
		delete(b.entries, peer)
	}
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// Run saves changes until ctx ends, and then saves a final time. It omits the
// peers that are no longer configured.
func (b *Book) Run(ctx context.Context, configured func(peer string) bool) {
	writes := rate.NewLimiter(rate.Every(writeInterval), writeBurst)
	for failing, last := false, b.path == ""; !last; {
		select {
		case <-b.changed:
		case <-ctx.Done():
		}
		b.awaitPause(ctx)
		select {
		case <-time.After(writes.Reserve().Delay()):
		case <-ctx.Done():
		}
		last = ctx.Err() != nil
		err := b.save(configured)
		if err != nil && !failing {
			b.log.Warn("cannot write the state file; peer addresses will not survive a restart",
				"path", b.path, "err", err)
		}
		failing = err != nil
	}
}

// awaitPause returns when the changes have paused or gone on for too long, or when ctx ends.
func (b *Book) awaitPause(ctx context.Context) {
	for limit := time.After(maxWriteDelay); ; {
		select {
		case <-b.changed:
			continue
		case <-time.After(writeDelay):
		case <-limit:
		case <-ctx.Done():
		}
		return
	}
}

// save replaces the file atomically if an entry has changed.
func (b *Book) save(configured func(string) bool) error {
	b.mu.Lock()
	dirty := b.dirty
	entries := maps.Clone(b.entries)
	b.dirty = false
	b.mu.Unlock()
	if !dirty {
		return nil
	}
	maps.DeleteFunc(entries, func(peer string, _ Entry) bool { return !configured(peer) })
	return fileFormat.Write(b.path, &file{Peers: entries})
}
