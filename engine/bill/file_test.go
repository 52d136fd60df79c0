package bill

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/internal/base/durable"
	_ "sheaf/internal/testbed/testenv"
)

var may = time.Date(2030, 5, 1, 0, 0, 0, 0, time.UTC)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inMay returns totals that hold the given bytes in May.
func inMay(bytes uint64) Totals { return Totals{Current: Month{"2030-05", bytes}} }

// savedFile returns a month file that holds 1,000 bytes.
func savedFile(t *testing.T) (*File, string) {
	path := filepath.Join(t.TempDir(), "new", "month")
	f, err := OpenFile(path, may)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	must(t, f.Write(inMay(1000), nil, may))
	return f, path
}

// wantKept checks the count in the file, which is what would remain if the process were killed.
func wantKept(t *testing.T, path string, want uint64) {
	t.Helper()
	if m, err := Read(path, may); err != nil || m.Bytes != want {
		t.Errorf("%v, %v; want %d bytes", m, err, want)
	}
}

func slotOf(text string) string {
	return fmt.Sprintf("%08x %-4086s\n", crc32.ChecksumIEEE([]byte(text)), text)
}

const recordFields = `"current":{"month":"2030-05","bytes":70},"previous":{"month":"2030-04","bytes":60},"savings":{` +
	`"today":{"name":"2030-05-01","since":"2030-05-01T00:00:00Z","bytes_plain":5,"bytes_link":4},` +
	`"month":{"name":"2030-05","since":"2030-05-01T00:00:00Z","bytes_plain":3,"bytes_link":2}}}`

func TestUnversionedFileKeepsEveryField(t *testing.T) {
	path := filepath.Join(t.TempDir(), "month")
	old := slotOf(`{"serial":2,` + recordFields)
	must(t, os.WriteFile(path, []byte(old), 0o600))
	f, err := OpenFile(path, may)
	must(t, err)
	totals := f.Saved().Totals
	totals.Advance(totals.Day, may, 0)
	totals.Current.Bytes++
	must(t, errors.Join(f.Write(totals, nil, may), f.Close()))
	want := old + slotOf(`{"version":1,"serial":3,`+strings.Replace(recordFields, ":70", ":71", 1))
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("got %s, want %s", strings.Fields(string(got)), strings.Fields(want))
	}
}

func TestForeignFileIsLeftAlone(t *testing.T) {
	for want, content := range map[string]string{
		"format version 2": slotOf(`{"serial":2,`+recordFields) + slotOf(`{"version":2,"current":[]}`),
		"limit of 64 KiB":  strings.Repeat("x", 64<<10+1),
	} {
		path := filepath.Join(t.TempDir(), "month")
		must(t, os.WriteFile(path, []byte(content), 0o600))
		if f, err := OpenFile(path, may); f != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got, _ := os.ReadFile(path); string(got) != content {
			t.Errorf("%s: the file was changed", want)
		}
	}
}

func TestWriteCutShort(t *testing.T) {
	_, path := savedFile(t)
	next := slotOf(`{"serial":3,"current":{"month":"2030-05","bytes":2345}}`)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	for n := range 100 {
		_, err := f.WriteAt([]byte(next[:n]), int64(len(next)))
		must(t, err)
		if m, err := Read(path, may); err != nil || m.Bytes != 1000 && m.Bytes != 2345 {
			t.Fatalf("after %d bytes: %v, %v", n, m, err)
		}
	}
	wantKept(t, path, 2345)
}

func TestDamaged(t *testing.T) {
	for _, content := range [][]byte{[]byte("something else\n"), make([]byte, 64<<10)} {
		path := filepath.Join(t.TempDir(), "month")
		must(t, os.WriteFile(path, content, 0o600))
		f, err := OpenFile(path, may)
		if aside, _ := os.ReadFile(path + ".damaged"); !errors.Is(err, errDamaged) || !slices.Equal(aside, content) {
			t.Fatalf("%v; %d bytes were put aside", err, len(aside))
		}
		must(t, errors.Join(f.Write(inMay(7), nil, may), f.Close()))
		wantKept(t, path, 7)
	}
}

func TestNoFile(t *testing.T) {
	link, pipe := filepath.Join(t.TempDir(), "link"), filepath.Join(t.TempDir(), "pipe")
	must(t, errors.Join(os.Symlink("elsewhere", link), syscall.Mkfifo(pipe, 0o600)))
	for _, path := range []string{link, pipe, t.TempDir()} {
		if f, _ := OpenFile(path, may); f != nil {
			t.Errorf("%s is taken", path)
		}
	}
}

func TestFullDisk(t *testing.T) {
	f, path := savedFile(t)
	sync := durable.Sync
	defer func() { durable.Sync = sync }()
	durable.Sync = func(*os.File) error { return syscall.ENOSPC }
	for range 2 {
		if err := f.Write(inMay(2000), nil, may); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("writing to a full disk gives %v, want ENOSPC", err)
		}
		if !f.IsDue(inMay(2000), may) {
			t.Error("the write is no longer due after it has failed")
		}
	}
	durable.Sync = sync
	must(t, f.Write(inMay(2000), nil, may))
	wantKept(t, path, 2000)
}
