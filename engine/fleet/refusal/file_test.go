package refusal

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
)

// version1 must open whole in every later release. A synctest bubble starts on 1 January 2000.
const version1 = `{"version":1,"subnets":[{"prefix":"10.1.0.0/24","peer":"a"},` +
	`{"prefix":"10.2.0.0/24","peer":"b","until":"2000-01-01T05:00:00Z"},{"prefix":"10.3.0.0/24","until":"2038-01-01T00:00:00Z"},` +
	`{"prefix":"10.4.0.0/24","until":"1999-01-01T00:00:00Z"},{"prefix":"10.128.0.0/16","map":true}]}`

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func open(path string) (*Guard, error) { return Open(path, slog.New(slog.DiscardHandler)) }

func TestVersion1(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		writeFile(t, path, version1)
		var got []string
		for _, r := range start(t, path, "", "10.4.0.0/24").List() {
			got = append(got, fmt.Sprint(r.Prefix, " ", r.Reason, " ", r.Peer, " ", max(0, time.Until(r.Until)).Hours()))
		}
		if want := "10.1.0.0/24 removed a 24, 10.2.0.0/24 removed b 5, 10.3.0.0/24 removed  24, 10.128.0.0/16 map  0"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestBadFileIsReplacedUnlessItIsNewer(t *testing.T) {
	for text, want := range map[string]string{
		version1[:60]:                 "unexpected end",
		`{}`:                          "no valid version",
		`{"version":2,"subnets":"x"}`: "needs a newer sheaf",
		`{"version":1,"subnets":[{"prefix":"0.0.0.0/0"}]}`:  "0.0.0.0/0 is not a subnet",
		`{"version":1,"subnets":[{"prefix":"10.0.0.1/8"}]}`: "10.0.0.1/8 is not a subnet",
		`{"version":1,"subnets":[{}]}`:                      "is not a subnet",
	} {
		path := filepath.Join(t.TempDir(), "subnets")
		writeFile(t, path, text)
		g, err := open(path)
		wantError(t, err, want)
		g.Add(prefix("10.1.0.0/24"), "a")
		must(t, g.Save())
		if _, err := open(path); (err != nil) != (want == "needs a newer sheaf") {
			t.Errorf("%s, after saving: %v", text, err)
		}
	}
}

func TestFileSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "subnets")
	writeFile(t, path, version1)
	must(t, os.Truncate(path, maxFileSize+1))
	_, err := open(path)
	wantError(t, err, "limit")
}

func TestFileSurvivesPowerFailure(t *testing.T) {
	dir := t.TempDir()
	disk := durabletest.Watch(t, dir)
	read := func(name string) func(string) string {
		return func(dir string) string {
			g, err := open(filepath.Join(dir, "state", name))
			return fmt.Sprint(g.Wanted(), err)
		}
	}
	g, err := open(filepath.Join(dir, "state", "first"))
	must(t, err)
	start := func() error {
		g.Start(kernel{&gateway{routes: map[netip.Prefix]bool{}}}, prefixes("10.1.0.0/24"), prefixes("10.2.0.0/24"))
		return nil
	}
	disk.Check(start, read("first"))
	disk.Check(func() error { return g.Release(prefix("10.2.0.0/24")) }, read("first"))
	disk.Check(func() error { return g.Move(filepath.Join(dir, "state", "second")) }, read("second"))
	if got := read("first")(disk.Crash()); got != "[] <nil>" {
		t.Errorf("the old file remains with %s", got)
	}
	disk.Check(func() error { return Delete(filepath.Join(dir, "state", "second")) }, read("second"))
}

// A gateway may be killed before Run has done anything, and lose a subnet while it is stopped.
func TestStartRecordsTheSubnets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "subnets")
	killed, err := open(path)
	must(t, err)
	killed.Start(kernel{&gateway{routes: map[netip.Prefix]bool{}}}, prefixes("10.1.0.0/24"), nil)
	next, err := open(path)
	must(t, err)
	if got := fmt.Sprint(next.Wanted()); got != "[10.1.0.0/24]" {
		t.Errorf("the next run refuses %s", got)
	}
}

func TestIdleSiteDoesNotPoll(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "", "")
		time.Sleep(5 * pollInterval)
		must(t, os.Remove(path))
		g.markUnsaved() // This wakes nobody, so only a poll would notice it.
		time.Sleep(sweepInterval / 2)
		if _, err := os.Stat(path); err == nil {
			t.Error("the guard has woken up without a cause")
		}
		g.Add(prefix("10.1.0.0/24"), "a")
		synctest.Sleep(pollInterval)
		start(t, path, "", "").want("10.1.0.0/24")
	})
}

func TestFailedWriteIsRepeated(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "", "")
		must(t, os.RemoveAll(filepath.Dir(path)))
		writeFile(t, filepath.Dir(path), "a file is in the directory's place")
		g.Add(prefix("10.1.0.0/24"), "a")
		time.Sleep(2 * pollInterval)
		must(t, os.Remove(filepath.Dir(path)))
		time.Sleep(sweepInterval)
		start(t, path, "", "").want("10.1.0.0/24")
	})
}

func FuzzParseFile(f *testing.F) {
	f.Add([]byte(version1))
	f.Add([]byte(withServers))
	f.Fuzz(func(t *testing.T, text []byte) {
		stored, err := parseFile(text)
		if err != nil {
			return
		}
		var g Guard
		for _, s := range stored.Subnets {
			g.entry(s.Prefix)
			if _, ok := g.subnets.Get(s.Prefix); !ok {
				t.Errorf("%v was accepted but cannot be stored", s.Prefix)
			}
		}
	})
}
