package main

import (
	"strings"
	"testing"
)

// Cobra would list a command without a group under a heading of its own.
func TestEveryCommandHasAGroup(t *testing.T) {
	if help := sheaf(t, nil, "--help").Stdout; strings.Contains(help, "Commands:") {
		t.Errorf("a command has no group:\n%s", help)
	}
}
