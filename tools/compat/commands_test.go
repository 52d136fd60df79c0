package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)  +\S`)
	// The groups are the short name, the long name, the placeholder of a value, and the default.
	flagLine = regexp.MustCompile(`(?m)^  (?:(-\w),|   ) (--[\w-]+)\S*( \S+)?  .*?( \(default [^:]\S*\))?$`)
)

func checkCommands(t *testing.T, old, next *build) []string {
	before, after := set{}, set{}
	old.addCommand(before)
	next.addCommand(after)
	if !before["sheaf route add --save VALUE"] {
		t.Fatalf("the help text was not understood: %v", before)
	}
	return before.missingFrom(after)
}

// addCommand adds a command, its flags and its subcommands, as its help text lists them.
func (b *build) addCommand(facts set, words ...string) {
	name := strings.Join(append([]string{"sheaf"}, words...), " ")
	help, _ := b.sheaf(slices.Concat(words, []string{"--help"})...)
	_, usage, exists := strings.Cut(help, "Usage:\n  "+name)
	if !exists {
		return
	}
	facts[name] = true
	for _, m := range flagLine.FindAllStringSubmatch(usage, -1) {
		flag := m[2]
		if m[3] != "" {
			flag += " VALUE"
		}
		facts[name+" "+flag] = true
		facts[name+" "+flag+m[4]] = true
		if m[1] != "" {
			facts[name+" "+m[1]+" means "+m[2]] = true
		}
	}
	for _, m := range commandLine.FindAllStringSubmatch(usage, -1) {
		b.addCommand(facts, slices.Concat(words, m[1:])...)
	}
}
