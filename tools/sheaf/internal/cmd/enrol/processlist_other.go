//go:build !linux

package enrol

// eraseArguments does nothing, because other systems may keep a copy of the arguments.
func eraseArguments([]string) {}
