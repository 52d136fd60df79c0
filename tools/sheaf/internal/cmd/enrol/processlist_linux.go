//go:build linux

package enrol

import (
	"os"
	"slices"
	"unsafe"
)

// eraseArguments overwrites those of the process's arguments that are among words, so that the process list no longer
// shows them. The strings of os.Args are the very bytes that the kernel shows in /proc/PID/cmdline. Every string that
// shares them changes too, so the words must be copies.
func eraseArguments(words []string) {
	for _, arg := range os.Args[1:] {
		if slices.Contains(words, arg) {
			b := unsafe.Slice(unsafe.StringData(arg), len(arg))
			for i := range b {
				b[i] = 'x'
			}
		}
	}
}
