// Package systemtest applies the rules of Windows on another system.
//
// Limitations: only what asks [system.IsWindows] changes. Paths keep their slashes, and files their owners.
package systemtest

import (
	"testing"

	"sheaf/internal/base/system"
)

// FakeWindows applies the rules of Windows until a test ends, and returns the user's empty LOCALAPPDATA directory.
// It panics in a parallel test.
func FakeWindows(t testing.TB) (localAppData string) {
	localAppData = t.TempDir()
	t.Setenv("LOCALAPPDATA", localAppData)

	was := system.IsWindows
	system.IsWindows = true
	t.Cleanup(func() { system.IsWindows = was })
	return localAppData
}
