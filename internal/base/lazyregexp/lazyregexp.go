// Package lazyregexp compiles regular expressions when they are first used.
//
// One program holds the gateway and all commands. A gateway on a small router would otherwise keep the compiled
// expressions of commands that it never runs.
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that returns the compiled pattern, or panics if the pattern is invalid.
// The function is safe for concurrent use.
func New(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
