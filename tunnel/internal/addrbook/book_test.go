package addrbook

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/durable/durabletest"
	"sheaf/internal/testbed/logtest"
	_ "sheaf/internal/testbed/testenv"
)

const version1 = `{"version":1,"peers":{"hub":{"remote":"[2001:db8::1]:4747","endpoint":"hub.example:4747"},"site":{"remote":"192.0.2.1:9","local":"192.0.2.2"}}}` + "\n"

func at(port uint16) Entry { return Entry{Remote: netip.AddrPortFrom(netip.IPv6Loopback(), port)} }

// rewrite opens a book, adds a peer that is not configured, and closes the book.
func rewrite(path string, log *slog.Logger) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	b := Open(path, log)
	b.Put("removed", at(1))
	b.Run(ctx, func(peer string) bool { return peer != "removed" })
}

// A version 1 file is preserved exactly. Anything else causes a warning and is
// not overwritten.
func TestExistingFiles(t *testing.T) {
	for content, warnings := range map[string]int{version1: 0, `{"version":2}`: 1, "key = 1": 1} {
		var log logtest.Buffer
		path := filepath.Join(t.TempDir(), "state")
		os.WriteFile(path, []byte(content), 0o600)
		rewrite(path, slog.New(slog.NewTextHandler(&log, nil)))
		if got, _ := os.ReadFile(path); string(got) != content || log.Count("WARN") != warnings {
			t.Errorf("%s became %s; log: %s", content, got, log.String())
		}
	}
}

func TestUnwritableFileOnlyWarns(t *testing.T) {
	var log logtest.Buffer
	dir := filepath.Join(t.TempDir(), "dangling")
	if err := os.Symlink("missing/directory", dir); err != nil {
		t.Fatal(err)
	}
	rewrite(filepath.Join(dir, "state"), slog.New(slog.NewTextHandler(&log, nil)))
	if log.Count("cannot write") != 1 {
		t.Errorf("log: %s", log.String())
	}
}

func TestWritesAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "new", "state")
		b := Open(path, slog.Default())
		go b.Run(t.Context(), func(string) bool { return true })
		want := func(after time.Duration, port uint16) {
			t.Helper()
			synctest.Sleep(after)
			if got := Open(path, slog.Default()).Get("site"); got != at(port) {
				t.Errorf("the file has %v, want port %d", got, port)
			}
		}
		for port := uint16(1); port <= writeBurst+1; port++ {
			b.Put("site", at(port))
			want(writeDelay, min(port, writeBurst))
		}
		want(writeInterval, writeBurst+1)
	})
}

// A site that is missing from the file gets no notification after a crash.
func TestFleetThatConnectsTogetherIsSavedWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "state")
		b := Open(path, slog.Default())
		go b.Run(t.Context(), func(string) bool { return true })
		saved := func() int { synctest.Wait(); return len(Open(path, slog.Default()).entries) }
		const gap = 70 * time.Millisecond
		for i := range 1000 {
			b.Put(fmt.Sprint(i), at(1))
			if n := saved(); (n > 0) != (time.Duration(i)*gap > maxWriteDelay) {
				t.Fatalf("%d of %d sites are saved", n, i+1)
			}
			time.Sleep(gap)
		}
		time.Sleep(writeDelay)
		if saved() != 1000 {
			t.Errorf("%d sites are saved", saved())
		}
	})
}

func FuzzStateFile(f *testing.F) {
	f.Add([]byte(version1))
	f.Fuzz(func(t *testing.T, data []byte) {
		b := Open("", nil)
		if err := b.parse(data); err != nil && len(b.entries) > 0 {
			t.Error("an invalid file left entries")
		}
	})
}

// A zone resolves every name to that many addresses.
type zone int

func (z zone) LookupNetIP(context.Context, string, string) (ips []netip.Addr, _ error) {
	for i := range byte(z) {
		ips = append(ips, netip.AddrFrom4([4]byte{192, 0, 2, i}))
	}
	return ips, nil
}

func TestEndpointKeepsTheLastAddress(t *testing.T) {
	last := Entry{Remote: at(1).Remote, Endpoint: "hub.example:1"}
	if got := NewEndpoint("other.example:1", last).Addresses(); got != nil {
		t.Errorf("another endpoint starts with %v", got)
	}
	e := NewEndpoint(last.Endpoint, last)
	for _, c := range []struct{ records, added, known int }{{0, 0, 1}, {maxAddresses, 4, 5}, {maxAddresses + 1, 0, 5}, {0, 0, 5}, {1, 0, 2}} {
		added, err := e.Resolve(t.Context(), zone(c.records))
		if known := e.Addresses(); (err != nil) != (c.records == 0) || len(added) != c.added || len(known) != c.known || known[0] != last.Remote {
			t.Errorf("%d records: added %v, known %v, error %v", c.records, added, known, err)
		}
	}
	e.Demote(last.Remote)
	if e.Addresses()[1] != last.Remote {
		t.Errorf("after Demote: %v", e.Addresses())
	}
	e.Promote(last.Remote)
	if e.Addresses()[0] != last.Remote {
		t.Errorf("after Promote: %v", e.Addresses())
	}
}

func TestFileSizeIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	content := bytes.Repeat([]byte{' '}, maxFileSize+1)
	copy(content, version1)
	for excess := range 2 {
		var log logtest.Buffer
		os.WriteFile(path, content[:maxFileSize+excess], 0o600)
		b := Open(path, slog.New(slog.NewTextHandler(&log, nil)))
		if b.Get("hub").Remote.IsValid() != (excess == 0) || log.Count("WARN") != excess {
			t.Errorf("%d bytes too many: %v; log: %s", excess, b.entries, log.String())
		}
	}
}

func TestStateFileSurvivesAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	b := Open(filepath.Join(disk.Dir, "lib/state"), slog.New(slog.DiscardHandler))
	for port := range uint16(2) {
		b.Put("hub", at(1+port))
		disk.Check(func() error { return b.save(func(string) bool { return true }) }, durabletest.Content("lib/state"))
	}
}
