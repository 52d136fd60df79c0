package peerdir

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config/tabledir"
	"sheaf/tunnel"
)

// largeText returns the file of the nth peer, whose subnet is in 10.network.0.0/16.
func largeText(n int, network byte) string {
	key := tunnel.Fingerprint{1, byte(n >> 8), byte(n)}
	return fmt.Sprintf("fingerprint = %q\nallowed = ['10.%d.%d.%d/32']\n", key, network, n>>8, byte(n))
}

// newLargeFixture returns a settled directory with the peers p000, p001 and so on.
func newLargeFixture(t *testing.T, size int) *fixture {
	files := map[string]string{}
	for i := range size {
		files[fmt.Sprintf("p%03d", i)] = largeText(i, 1)
	}
	f := newFixture(t, files)
	f.poll(2)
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

func TestNewFileHidesNoOtherChange(t *testing.T) {
	for want, change := range map[string]func(f *fixture){
		"+new +p399": func(f *fixture) { f.write("p399", largeText(399, 2)) },
		// A file that git deletes and writes again can get its old inode back, so it looks like an edit in place.
		"+new +p398": func(f *fixture) { f.editInPlace("p398", largeText(398, 22)) },
		"+new -p399": func(f *fixture) { f.must(os.Remove(tabledir.Path(f.path, "p399"))) },
		"":           func(f *fixture) { f.must(os.Chmod(f.path, 0o777)) },
		"+new -brief": func(f *fixture) {
			f.write("brief", largeText(998, 1))
			_, err := f.Sync("brief")
			f.must(err, os.Remove(tabledir.Path(f.path, "brief")))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newLargeFixture(t, 400)
			change(f)
			f.write("new", largeText(999, 1))
			f.wantPolls(2, want)
		})
	}
}
