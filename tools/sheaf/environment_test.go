package main

import (
	"path/filepath"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestConfigVariable(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	missing := filepath.Join(t.TempDir(), "missing.toml")
	t.Setenv("SHEAF_CONFIG", missing)
	for _, command := range []string{"up --check", "down", "doctor", "set", "status", "reload", "peer list", "invite a", "rotate-key"} {
		if got := sheaf(t, nil, strings.Fields(command)...); !strings.Contains(got.Stdout+got.Stderr, missing) {
			t.Errorf("%s does not look for the variable's file: %+v", command, got)
		}
	}
	expectOutput(t, 0, p.Broker+" is valid", "up", "--check", "-c", p.Broker)
	t.Setenv("SHEAF_CONFIG", p.Clients)
	expectOutput(t, 0, p.Clients+" is valid", "up", "--check")
}
