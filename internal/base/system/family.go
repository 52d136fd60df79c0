package system

import (
	"io/fs"
	"runtime"
)

// IsWindows reports whether the rules of Windows apply to default paths, file modes and command lines. It is a
// variable only so that package systemtest can apply those rules on any system.
var IsWindows = runtime.GOOS == "windows"

// Choose returns the text that is right for this system.
func Choose(unix, windows string) string {
	if IsWindows {
		return windows
	}
	return unix
}

// Grants reports whether a file's mode has any of the permission bits. It is false on Windows, where package os
// makes up a mode that gives everything to everyone.
func Grants(info fs.FileInfo, bits fs.FileMode) bool { return !IsWindows && info.Mode()&bits != 0 }
