package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"sheaf/tools/sheaf/internal/base/display"
)

// An OutputKind is a kind of file that a command writes.
type OutputKind struct {
	// Name has an article, as in "an HTML page".
	Name string
	// Matches reports whether a file that is not empty is of this kind. It may stop reading early.
	Matches func(io.Reader) bool
}

// An Input is a file that a command reads.
type Input struct {
	name string
	info fs.FileInfo // info is nil if the file does not exist.
}

// FileInput returns the Input at a path.
func FileInput(path string) Input {
	info, _ := os.Stat(path) // The command reports a missing input when it opens it.
	return Input{"the input " + display.Escape(path), info}
}

// StandardInput returns the Input for a command's standard input, which the shell may have opened from a file.
func StandardInput(stdin io.Reader) Input {
	in := Input{name: "standard input"}
	if f, ok := stdin.(*os.File); ok {
		in.info, _ = f.Stat() // A closed file is no input.
	}
	return in
}

// CheckOutput returns an error unless a command may write a file of the given kind to path. Every command that
// replaces a file which the user has named calls it first. The path may be new, a pipe, a terminal, an empty file
// or an earlier file of that kind, but not one of the inputs under any name. CheckOutput changes no file.
func CheckOutput(path string, kind OutputKind, inputs ...Input) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return checkCreation(path)
	case err != nil:
		return unwritable(err)
	case info.Mode()&(fs.ModeCharDevice|fs.ModeNamedPipe|fs.ModeSocket) != 0: // These store nothing.
		return nil
	}
	for _, in := range inputs {
		if in.info != nil && os.SameFile(in.info, info) {
			return fmt.Errorf("would overwrite %s; name another file", in.name)
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return unwritable(err)
	}
	defer f.Close()
	isEmpty := info.Mode().IsRegular() && info.Size() == 0
	if !isEmpty && !kind.Matches(f) {
		return fmt.Errorf("would overwrite a file that is not %s; name another file, or remove this one first",
			kind.Name)
	}
	return nil
}

// CreatePrivate is like [os.Create], but no other user can read the file, even if it replaces one that they could.
// On Windows, the file has the permissions of its directory instead. The caller has asked CheckOutput.
func CreatePrivate(path string) (*os.File, error) {
	const private = 0o600

	// A new file is safer than a new mode, because another user may own the old file or have it open.
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
		_ = os.Remove(path) // A file that cannot be removed is overwritten below.
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, private)
	if !errors.Is(err, fs.ErrExist) {
		return f, err
	}

	// The path is a link, a pipe, a terminal, or a file in a directory that this user cannot change.
	f, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, private)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() {
		if err = f.Chmod(private); err == nil {
			err = f.Truncate(0)
		}
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("cannot keep the file from other users, so name a new one: %w", err)
	}
	return f, nil
}

// checkCreation tries to create a file, so that a long run is not wasted on an output that cannot be written.
func checkCreation(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) { // The path is a symbolic link whose target does not exist yet.
		return nil
	}
	if err != nil {
		return unwritable(err)
	}
	return errors.Join(f.Close(), os.Remove(path))
}

// unwritable rewords an error of package os without its path, which the caller adds.
func unwritable(err error) error { return fmt.Errorf("cannot be written: %w", errors.Unwrap(err)) }
