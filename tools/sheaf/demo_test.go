package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDemoStartsItsProgram(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if got := sheaf(t, nil, "demo"); got.Code != 2 || !strings.Contains(got.Stderr, "install the full sheaf package") {
		t.Errorf("without the program: %+v", got)
	}
	program := filepath.Join(dir, "sheaf-demo")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho \"$@\" >\"$0.args\"\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	got := sheaf(t, nil, "demo", "--for", "2s", "--subscribers", "3")
	if args, _ := os.ReadFile(program + ".args"); got.Code != 1 || string(args) != "--for=2s --subscribers=3\n" {
		t.Errorf("%+v with arguments %q", got, args)
	}
}

func TestDemoRefusesMixedModes(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for line, want := range map[string]string{
		"demo -- ping 10.2.0.10": "put --tun before it",
		"demo --tun --for 3s":    "--tun takes no other flag",
	} {
		if got := sheaf(t, nil, strings.Fields(line)...); got.Code != 2 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: %+v, want %q", line, got, want)
		}
	}
}
