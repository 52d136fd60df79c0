package main

import (
	"io"
	"testing"

	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/clitest"
)

// sheaf runs a command line.
func sheaf(t *testing.T, stdin io.Reader, args ...string) clitest.Result {
	t.Helper()
	return clitest.Run(t, newRoot(), stdin, args...)
}
