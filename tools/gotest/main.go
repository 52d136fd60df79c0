// Gotest runs go test and prints its output, followed by one line for each reason why tests
// were skipped:
//
//	go run ./tools/gotest [arguments of go test, such as -race ./engine]
//
//	ok  	sheaf/pcap	0.213s
//	...
//	Skipped for 2 reasons:
//	  end to end, needs root and real brokers: make e2e (28 tests)
//	  needs root for a network namespace: operation not permitted (3 tests)
//
// A test's reason is the last message that it logged. The exit code is that of go test.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	code, err := run(os.Args[1:], os.Stdout, os.Stderr)
	if err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
	}
	os.Exit(code)
}

// run runs go test and returns its exit code, or 1 and an error if it could not run.
func run(args []string, stdout, stderr io.Writer) (code int, err error) {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return 1, err
	}
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	r := newReport(stdout, slices.ContainsFunc(args, isVerbose))
	readErr := r.read(events)
	if readErr != nil {
		_, _ = io.Copy(io.Discard, events) // Otherwise go test would block on its output.
	}
	err = cmd.Wait()
	r.conclude()
	var exit *exec.ExitError
	switch {
	case readErr != nil:
		return 1, readErr
	case errors.As(err, &exit) && exit.ExitCode() > 0:
		return exit.ExitCode(), nil
	case err != nil:
		return 1, err
	}
	return 0, nil
}

// isVerbose reports whether an argument turns on the verbose output of go test.
func isVerbose(arg string) bool {
	name, value, valued := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	return strings.HasPrefix(arg, "-") && (name == "v" || name == "test.v") && (!valued || value == "true" || value == "1")
}
