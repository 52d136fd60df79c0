package peerdir

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"sheaf/internal/base/advice"
)

// maxListed is how many faults a status report lists.
const maxListed = 100

// ListCommand prints all faults. A report that is cut refers to it.
var ListCommand = advice.Here("sheaf up --check")

// A Report holds the current faults of a directory. It has its own lock, so that a status request
// never waits for a slow file system. The zero Report is ready to use.
type Report struct {
	mu     sync.Mutex
	sorted []string
}

// Set replaces the faults and logs those that are new.
func (r *Report) Set(faults []error, log *slog.Logger) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var texts []string
	for _, err := range faults {
		texts = append(texts, err.Error())
		if _, known := slices.BinarySearch(r.sorted, err.Error()); !known {
			log.Error("cannot apply peer file; other peers are not affected", "err", err)
		}
	}
	if len(texts) == 0 && len(r.sorted) > 0 {
		log.Info("all peer files are valid again")
	}
	slices.Sort(texts)
	r.sorted = texts
}

// Len returns the number of faults.
func (r *Report) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.sorted)
}

// List returns the first faults, and a last entry that counts any others.
func (r *Report) List() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := slices.Clone(r.sorted[:min(len(r.sorted), maxListed)])
	if more := len(r.sorted) - len(list); more > 0 {
		list = append(list, fmt.Sprintf(`and %d more, which "%s" lists`, more, ListCommand))
	}
	return list
}
