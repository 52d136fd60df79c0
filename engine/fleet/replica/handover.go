package replica

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/internal/base/lifecycle"
)

const (
	arrivalDir  = "arrivals"
	arrivalPoll = 50 * time.Millisecond
	// maxHandover is the longest time for which a failed replica or file server delays a site.
	maxHandover = time.Second
	// maxArrivals limits the sites that wait for the next note. Further ones wait for room, within maxHandover.
	maxArrivals = 1024
)

// A Handover makes a site's previous replica end that site's connections.
// That replica cannot tell a move from an outage. It would keep the connections open at the broker,
// which would publish their wills after the devices' new logins.
//
// The new replica writes a note for each of the others, and each deletes its note when it has acted on it.
type Handover struct {
	member  *Member
	hubKey  func() string
	release func(siteKey string)
	queue   chan arrival

	mu sync.Mutex
	// recent has the sites that have arrived here since the last poll began, and earlier those of the poll before.
	// A note about such a site may be older than its arrival, and is ignored.
	recent, earlier map[string]bool
}

// An arrival is a site that waits for the other replicas.
type arrival struct {
	siteKey  string
	deadline time.Time
	done     chan struct{}
}

// NewHandover returns a handover that calls release for each site that has connected to another replica. The function
// hubKey returns this gateway's fingerprint, because a site may use hubs with different keys at the same time.
func NewHandover(m *Member, hubKey func() string, release func(siteKey string)) *Handover {
	return &Handover{
		member:  m,
		hubKey:  hubKey,
		release: release,
		queue:   make(chan arrival, maxArrivals),
		recent:  map[string]bool{},
	}
}

// Claim returns when the other replicas have released the site with this fingerprint, or after a second.
func (h *Handover) Claim(siteKey string) {
	if h.member.Others() == 0 {
		return
	}
	h.mu.Lock()
	h.recent[siteKey] = true
	h.mu.Unlock()
	a := arrival{siteKey: siteKey, deadline: time.Now().Add(maxHandover), done: make(chan struct{})}
	timeout := time.After(maxHandover)
	select {
	case h.queue <- a:
	case <-timeout:
		return
	}
	select {
	case <-a.done:
	case <-timeout:
	}
}

// Run sends and receives the notes until ctx ends.
func (h *Handover) Run(ctx context.Context) {
	if h.member.awaitOthers(ctx) {
		lifecycle.RunAll(ctx, h.send, func(ctx context.Context) { poll(ctx, arrivalPoll, h.receive) })
	}
}

// send announces the waiting sites in batches.
func (h *Handover) send(ctx context.Context) {
	for {
		select {
		case first := <-h.queue:
			batch := []arrival{first}
			for range len(h.queue) {
				batch = append(batch, <-h.queue)
			}
			h.announce(ctx, batch)
		case <-ctx.Done():
			return
		}
	}
}

func (h *Handover) announce(ctx context.Context, batch []arrival) {
	n := note{Hub: h.hubKey()}
	for _, a := range batch {
		defer close(a.done)
		// After an outage of the file server, the site may have moved again.
		if time.Since(a.deadline) < maxSilentPolls*pollInterval {
			n.Sites = append(n.Sites, a.siteKey)
		}
	}
	directory := h.member.dir.path(arrivalDir)
	var unread []string
	for _, id := range h.member.otherIDs() {
		path := filepath.Join(directory, id+"."+rand.Text())
		if err := writeNote(path, n); err != nil {
			h.member.log.Warn("cannot notify another replica of newly connected sites", "err", err)
			continue
		}
		unread = append(unread, path)
	}
	for len(unread) > 0 && time.Now().Before(batch[0].deadline) {
		select {
		case <-time.After(arrivalPoll):
		case <-ctx.Done():
			return
		}
		Revalidate(directory)
		unread = slices.DeleteFunc(unread, isGone)
	}
}

func isGone(path string) bool {
	_, err := os.Lstat(path)
	return err != nil
}

// receive acts on the notes for this replica, and deletes those for replicas that have stopped.
func (h *Handover) receive() {
	h.mu.Lock()
	h.earlier = h.recent
	h.recent = map[string]bool{}
	h.mu.Unlock()
	dir := h.member.dir
	paths, _ := dir.list(arrivalDir) // The first note creates the directory.
	for _, path := range paths {
		id, _, _ := strings.Cut(filepath.Base(path), ".")
		switch heartbeat := filepath.Join(dir.path(heartbeatDir), id); {
		case heartbeat == h.member.path:
			h.releaseAll(readNote(path))
		case !isGone(heartbeat):
			continue
		}
		_ = os.Remove(path) // Another replica may have been faster.
	}
}

func (h *Handover) releaseAll(n note) {
	if n.Hub != h.hubKey() {
		return
	}
	for _, siteKey := range n.Sites {
		h.mu.Lock()
		mayBeHere := h.recent[siteKey] || h.earlier[siteKey]
		h.mu.Unlock()
		if !mayBeHere {
			h.release(siteKey)
		}
	}
}
