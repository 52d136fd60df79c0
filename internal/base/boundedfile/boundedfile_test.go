package boundedfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestRegularFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if _, err := Read(path, 5); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: %v", err)
	}
	if err := os.WriteFile(path, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := Read(path, 5); err != nil || string(b) != "12345" {
		t.Errorf("at the limit: %q, %v", b, err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := "read " + path + ": file is larger than the limit of 4 bytes"
	if _, err := ReadOpen(f, 4); err == nil || err.Error() != want {
		t.Errorf("past the limit: %v, want %s", err, want)
	}
	if n, _ := f.Seek(0, io.SeekCurrent); n != 0 {
		t.Errorf("read %d bytes before refusing the file", n)
	}
}

func TestPipe(t *testing.T) {
	const limit = 1 << 20
	read := func(size int) ([]byte, error) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		defer w.Close()
		go func() {
			w.Write(make([]byte, size))
			if size <= limit { // An oversized stream must be refused although it never ends.
				w.Close()
			}
		}()
		return ReadOpen(r, limit)
	}
	if b, err := read(limit); err != nil || len(b) != limit {
		t.Errorf("at the limit: %d bytes, %v", len(b), err)
	}
	_, err := read(limit + 1)
	if e, ok := errors.AsType[*TooLargeError](err); !ok || e.Error() != "file is larger than the limit of 1 MiB" {
		t.Errorf("past the limit: %v", err)
	}
}
