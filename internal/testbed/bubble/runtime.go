//go:build bubble

package bubble

import (
	"fmt"
	"runtime"
	"slices"
	_ "unsafe" // The directive go:linkname needs this import.

	gvisorsync "gvisor.dev/gvisor/pkg/sync"
)

// Virtual reports whether [Test] uses virtual time.
const Virtual = true

// numReasons is how much of the runtime's tables is used here. Their index is the reason why a goroutine waits.
// If a Go release renames a table, its variable here is empty.
const numReasons = 32

//go:linkname waitReasonStrings runtime.waitReasonStrings
var waitReasonStrings [numReasons]string

//go:linkname isIdleInSynctest runtime.isIdleInSynctest
var isIdleInSynctest [numReasons]bool

// The table changes before any bubble exists, because a bubble counts its blocked goroutines by it.
var errRuntime = markWorkersIdle(&waitReasonStrings, &isIdleInSynctest)

// markWorkersIdle makes gVisor's parked workers count as blocked, unless the tables are not as expected.
func markWorkersIdle(names *[numReasons]string, isIdle *[numReasons]bool) error {
	if names[gvisorsync.WaitReasonSelect] != "select" {
		return changedError("waitReasonStrings", "select")
	}
	for name, want := range map[string]bool{
		"sleep":          true,
		"sync.Cond.Wait": true,
		"IO wait":        false,
		"chan receive":   false,
	} {
		if i := slices.Index(names[:], name); i < 0 || isIdle[i] != want {
			return changedError("isIdleInSynctest", name)
		}
	}
	isIdle[gvisorsync.WaitReasonSelect] = true
	return nil
}

func changedError(table, entry string) error {
	return fmt.Errorf("%s has changed the entry %q of runtime.%s: use the Go of go.mod (GOTOOLCHAIN), test without -tags=bubble, "+
		"or fit internal/testbed/bubble/runtime.go to this release", runtime.Version(), entry, table)
}
