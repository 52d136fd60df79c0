package durable

import (
	"os"
	"regexp"
	"sync"
	"time"
)

const (
	temporaryPrefix = ".sheaf-"
	// abandonedAfter is the age at which a temporary file counts as abandoned if no lock can tell.
	abandonedAfter = 10 * time.Minute
	// maxSwept limits the directories that are remembered as swept. Beyond it, all are swept again.
	maxSwept = 256
)

// temporaryName matches only the names that write makes.
var temporaryName = regexp.MustCompile(`^` + regexp.QuoteMeta(temporaryPrefix) + `[A-Z2-7]{26,}$`)

// swept has the time at which each directory was last swept before a write.
var swept = struct {
	sync.Mutex
	at map[string]time.Time
}{at: map[string]time.Time{}}

// Sweep deletes the temporary files that killed processes have left in a directory. It leaves what it
// cannot delete, because such a file only takes up space.
func Sweep(path string) {
	if path != "" {
		sweep(pathDir(path + string(os.PathSeparator)))
	}
}

// sweepOnce sweeps a directory unless that was done recently, because listing thousands of peer files
// would slow every write down.
func sweepOnce(dir Dir) {
	swept.Lock()
	last, known := swept.at[dir.Name()]
	due := !known || time.Since(last) >= abandonedAfter
	if due {
		if len(swept.at) == maxSwept {
			clear(swept.at)
		}
		swept.at[dir.Name()] = time.Now()
	}
	swept.Unlock()
	if due {
		sweep(dir)
	}
}

func sweep(dir Dir) {
	f, err := dir.OpenFile(".", os.O_RDONLY, 0)
	if err != nil {
		return
	}
	names, _ := f.Readdirnames(0)
	f.Close()
	for _, name := range names {
		if temporaryName.MatchString(name) && isAbandoned(dir, name) {
			_ = dir.Remove(name)
		}
	}
}

func isAbandoned(dir Dir, name string) bool {
	info, err := dir.Lstat(name)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	// A writer locks its file before the first byte, so an empty file may be about to be locked.
	if held, known := isHeld(dir, name); known && (held || info.Size() > 0) {
		return !held
	}
	return time.Since(info.ModTime()).Abs() >= abandonedAfter // The clock may have been set back.
}
