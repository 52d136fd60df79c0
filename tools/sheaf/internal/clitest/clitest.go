// Package clitest provides fixtures and assertions for the tests of the sheaf command.
package clitest

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
)

// OtherUser is a user, and a group, that the tests do not run as.
const OtherUser = 65533

// Must ends the test at the first error.
func Must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A Result holds the exit code and output of a command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// TempFile writes a file and returns its path.
func TempFile(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A Failing returns an error from every write, and from reads after N bytes of R.
type Failing struct {
	R io.Reader
	N int
}

var errDisk = errors.New("disk on fire")

func (f *Failing) Read(p []byte) (int, error) {
	if f.N == 0 {
		return 0, errDisk
	}
	n, err := f.R.Read(p[:min(len(p), f.N)])
	f.N -= n
	return n, err
}

func (f *Failing) Write(p []byte) (int, error) { return 0, errDisk }

func WriteText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func ReadText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// WantWords checks that text contains each phrase, ignoring differences in white space.
func WantWords(t *testing.T, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

var update = flag.Bool("update", false, "write the golden files")

// Golden compares got with a file in testdata. With -update it rewrites the file.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	GoldenFile(t, filepath.Join("testdata", name), got)
}

// GoldenFile is like Golden for a file outside testdata.
func GoldenFile(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Errorf("output differs from %s (-update writes it):\n%s", path, diff)
	}
}

// Run runs a command line.
func Run(t *testing.T, root *cobra.Command, stdin io.Reader, args ...string) Result {
	t.Helper()
	var out, errs bytes.Buffer
	code := cli.Execute(root, args, stdin, &out, &errs)
	if s := out.String() + errs.String(); strings.Contains(s, "goroutine ") || strings.Contains(s, "panic: ") {
		t.Errorf("sheaf %q prints a stack trace:\n%s", args, s)
	}
	WantSameGateway(t, args, out.String()+errs.String())
	return Result{code, out.String(), errs.String()}
}
