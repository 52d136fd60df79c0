package bill

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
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

// savedBook returns a book that has saved 1,000 bytes.
func savedBook(t *testing.T) (*Book, string) {
	path := filepath.Join(t.TempDir(), "new", "month")
	b, err := Open(path, may)
	must(t, err)
	t.Cleanup(func() { b.Close() })
	b.Count(may, 1000)
	must(t, b.Save())
	return b, path
}

// wantKept checks the count in the file, which is what would remain if the process were killed.
func wantKept(t *testing.T, path string, want uint64) {
	t.Helper()
	if m, err := Read(path, may); err != nil || m.Bytes != want {
		t.Errorf("%v, %v; want %d bytes", m, err, want)
	}
}

func TestWhenItIsWritten(t *testing.T) {
	const quarter = 15 * time.Minute
	b, path := savedBook(t)
	for _, c := range []struct {
		after               time.Duration
		total, kept, writes uint64
	}{
		{0, 1010, 1000, 2}, {0, 1011, 1011, 3},
		{quarter - 1, 1012, 1011, 3}, {quarter, 1012, 1012, 4},
		{9 * quarter, 1012, 1012, 4}, {9 * quarter, 5, 1012, 4},
		{31 * 24 * time.Hour, 1012, 0, 5},
	} {
		b.Count(may.Add(c.after), c.total)
		must(t, b.Save())
		wantKept(t, path, c.kept)
		if b.file.Saved().Serial != c.writes {
			t.Errorf("%+v: %d writes", c, b.file.Saved().Serial)
		}
	}
}

func TestRestart(t *testing.T) {
	b, path := savedBook(t)
	if _, err := Open(path, may); err == nil {
		t.Error("two have the file")
	}
	b.Count(may, 1001)
	must(t, b.Close())
	b, err := Open(path, may)
	must(t, err)
	defer b.Close()
	june := may.AddDate(0, 1, 0).In(time.FixedZone("west", -3600))
	b.Count(june.Add(-1), 5)
	if is, was := b.Count(june, 12); is != (Month{"2030-06", 7}) || was != (Month{"2030-05", 1006}) {
		t.Errorf("the current and previous months are %v and %v, want 7 bytes in June and 1006 in May", is, was)
	}
}

func TestClock(t *testing.T) {
	for name, c := range map[string]struct {
		months  []string // One byte is counted in each, half a day apart.
		is, was Month
	}{
		"year's turn":        {[]string{"2030-12", "2030-12", "2031-01"}, Month{"2031-01", 1}, Month{"2030-12", 2}},
		"back for a while":   {[]string{"2030-04", "2030-05", "2030-04", "2030-05", "2030-04"}, Month{"2030-05", 4}, Month{"2030-04", 1}},
		"was ahead":          {[]string{"2030-05", "2099-01", "2030-05", "2030-05"}, Month{"2030-05", 4}, Month{}},
		"ahead over a turn":  {[]string{"2030-04", "2099-01", "2030-05", "2030-05"}, Month{"2030-05", 3}, Month{"2030-04", 1}},
		"unset at the start": {[]string{"1970-01", "2030-05"}, Month{"2030-05", 2}, Month{}},
		"unset for long":     {[]string{"2030-05", "1970-01", "1970-01", "1970-01"}, Month{"2030-05", 4}, Month{}},
	} {
		var r Totals
		for _, m := range c.months {
			r.Advance(1, date(m+"-01"), MaxDoubt/2)
			r.Current.Bytes++
		}
		if Month(r.Current) != c.is || Month(r.Previous) != c.was {
			t.Errorf("%s: the record is %+v, want the current month %+v and the previous one %+v", name, r, c.is, c.was)
		}
	}
}

func TestWriteCutShort(t *testing.T) {
	_, path := savedBook(t)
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
		b, err := Open(path, may)
		if aside, _ := os.ReadFile(path + ".damaged"); !errors.Is(err, ErrDamaged) || !slices.Equal(aside, content) {
			t.Fatalf("%v; %d bytes were put aside", err, len(aside))
		}
		b.Count(may, 7)
		must(t, b.Close())
		wantKept(t, path, 7)
	}
}

func TestNoFile(t *testing.T) {
	link, pipe := filepath.Join(t.TempDir(), "link"), filepath.Join(t.TempDir(), "pipe")
	must(t, errors.Join(os.Symlink("elsewhere", link), syscall.Mkfifo(pipe, 0o600)))
	for _, path := range []string{link, pipe, t.TempDir()} {
		if b, _ := Open(path, may); b != nil {
			t.Errorf("%s is taken", path)
		}
	}
}

func TestFullDisk(t *testing.T) {
	b, path := savedBook(t)
	sync := durable.Sync
	defer func() { durable.Sync = sync }()
	durable.Sync = func(*os.File) error { return syscall.ENOSPC }
	b.Count(may, 2000)
	for range 2 { // The write remains due.
		if err := b.Save(); !errors.Is(err, syscall.ENOSPC) {
			t.Error(err)
		}
	}
	durable.Sync = sync
	must(t, b.Save())
	wantKept(t, path, 2000)
}

func TestAttachKeepsTheCount(t *testing.T) {
	may := time.Date(2030, 5, 31, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		read, attach string
		days         int
		want         uint64
	}{
		"writable again":      {"month", "month", 0, 130},
		"in the next month":   {"month", "month", 1, 10},
		"mounted late":        {"absent", "month", 0, 130},
		"moved to a new file": {"month", "new", 0, 130},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			mustOpen := func(path string, now time.Time) *Book {
				b, err := Open(path, now)
				if err != nil {
					t.Fatal(err)
				}
				return b
			}
			b, now := mustOpen("month", may), may.AddDate(0, 0, c.days)
			b.Count(may, 100)
			b.Close()
			b = OpenReadOnly(c.read, may)
			b.Count(may, 20)
			b.Count(now, 25)
			b.Attach(mustOpen(c.attach, now))
			b.Count(now, 30)
			b.Close()
			if m, err := Read(c.attach, now); err != nil || m.Bytes != c.want {
				t.Errorf("got %v, %v; want %d bytes", m, err, c.want)
			}
		})
	}
}
