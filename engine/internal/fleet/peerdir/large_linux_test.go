package peerdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/internal/host/tabledir"
	"sheaf/tunnel"
)

// largeText returns the file of the nth peer, whose subnet is in 10.network.0.0/16.
func largeText(n int, network byte) string {
	key := tunnel.Fingerprint{1, byte(n >> 8), byte(n)}
	return fmt.Sprintf("fingerprint = %q\nallowed = ['10.%d.%d.%d/32']\n", key, network, n>>8, byte(n))
}

// newLargeFixture returns a settled directory with the peers p000, p001 and so on. A sweep has just begun.
func newLargeFixture(t *testing.T, size int) *fixture {
	files := map[string]string{}
	for i := range size {
		files[fmt.Sprintf("p%03d", i)] = largeText(i, 1)
	}
	f := newFixture(t, files)
	f.poll(2)
	f.TakeChanged()
	return f
}

// poll returns the changes of so many polls, written as +name and -name.
func (f *fixture) poll(times int) string {
	var changes []string
	for range times {
		c, _ := f.Poll()
		for _, p := range c.Put {
			changes = append(changes, "+"+p.Name)
		}
		for _, name := range c.Remove {
			changes = append(changes, "-"+name)
		}
		time.Sleep(PollInterval)
	}
	slices.Sort(changes)
	return strings.Join(changes, " ")
}

func (f *fixture) wantPolls(times int, want string) {
	f.t.Helper()
	if got := f.poll(times); got != want {
		f.t.Errorf("%d polls have applied %q, want %q", times, got, want)
	}
}

func (f *fixture) editInPlace(name, text string) {
	f.must(os.WriteFile(tabledir.Path(f.path, name), []byte(text), 0o644))
}

// An edit in place shows whether a poll has checked the file.
func TestNewFileInALargeDirectoryIsReadAlone(t *testing.T) {
	for size, want := range map[int]string{maxSmall - 1: "+new +p198", maxSmall + 1: "+new"} {
		synctest.Test(t, func(t *testing.T) {
			f := newLargeFixture(t, size)
			f.editInPlace("p198", largeText(198, 22))
			f.write("new", largeText(999, 1))
			f.wantPolls(2, want)
			names, isComplete := f.TakeChanged()
			if isComplete != (size > maxSmall) || isComplete && !slices.Equal(names, []string{"new"}) {
				t.Errorf("of %d files, %q have changed; complete: %v", size, names, isComplete)
			}
		})
	}
}

func TestSweepOfALargeDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 * maxSmall
		f := newLargeFixture(t, size)
		target := filepath.Join(t.TempDir(), "target")
		f.must(os.Symlink(target, tabledir.Path(f.path, "link")))
		f.wantPolls(size/sweepPerPoll, "")
		f.must(os.WriteFile(target, []byte(largeText(999, 1)), 0o644))
		f.editInPlace("p000", largeText(0, 22))
		f.editInPlace("p399", "")
		f.wantPolls(size/sweepPerPoll+2, "+link +p000 -p399")
		names, _ := f.TakeChanged()
		slices.Sort(names)
		if !slices.Equal(names, []string{"link", "p000", "p399"}) {
			t.Errorf("%q have changed", names)
		}
	})
}

func TestNewFileHidesNoOtherChange(t *testing.T) {
	for want, change := range map[string]func(f *fixture){
		"+new +p399": func(f *fixture) { f.write("p399", largeText(399, 2)) },
		"+new -p399": func(f *fixture) { f.must(os.Remove(tabledir.Path(f.path, "p399"))) },
		"":           func(f *fixture) { f.must(os.Chmod(f.path, 0o777)) },
		"+new -brief": func(f *fixture) {
			f.write("brief", largeText(998, 1))
			_, err := f.Sync("brief")
			f.must(err, os.Remove(tabledir.Path(f.path, "brief")))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newLargeFixture(t, 2*maxSmall)
			change(f)
			f.write("new", largeText(999, 1))
			f.wantPolls(2, want)
		})
	}
}

// A file that is deleted and written again may have its old inode, so only the directory's time shows the change.
func TestUnexplainedChangeChecksEveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLargeFixture(t, 2*maxSmall)
		f.editInPlace("p399", largeText(399, 22))
		f.must(os.Chtimes(f.path, time.Time{}, time.Now()))
		f.wantPolls(1, "+p399")
	})
}

func TestChangedNamesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLargeFixture(t, maxSmall+1)
		for _, count := range []int{maxChanged, maxChanged + 1} {
			for i := range count {
				f.noteChanged(fmt.Sprint(i))
			}
			if _, isComplete := f.TakeChanged(); isComplete != (count == maxChanged) {
				t.Errorf("with %d names, complete is %v", count, isComplete)
			}
		}
	})
}
