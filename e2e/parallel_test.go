package e2e

import (
	"sync"
	"testing"
	"time"
)

// sideBySideMost is how many tests run at a time: all that may, since they wait for
// timers and not for a processor.
const sideBySideMost = "100"

// headway is the time between the starts of two tests that run side by side: making a
// lab and connecting its clients takes about a second of a processor.
const headway = 2 * time.Second

// turn is locked for a headway by each test that starts.
var turn sync.Mutex

// sideBySide has a test run beside others, after those that need the machine for
// themselves. It is for tests that mostly wait, and whose limits are in seconds. The
// parent of such subtests calls t.Parallel.
func sideBySide(t *testing.T) {
	t.Helper()
	require(t)
	sheaf(t)
	t.Parallel()
	turn.Lock()
	time.AfterFunc(headway, turn.Unlock)
}
