package peerdir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tunnel"
)

// peerText returns the file of a peer with the numbered key and subnet.
func peerText(key, subnet byte) string {
	return fmt.Sprintf("fingerprint = %q\nallowed = ['10.1.%d.0/24']\n", tunnel.Fingerprint{key}, subnet)
}

// A fixture is a peer directory on disk.
type fixture struct {
	*Dir
	t            *testing.T
	path, record string
}

func newFixture(t *testing.T, files map[string]string) *fixture {
	f := &fixture{t: t, path: t.TempDir(), record: filepath.Join(t.TempDir(), "record")}
	for name, text := range files {
		f.write(name, text)
	}
	f.open()
	return f
}

func (f *fixture) must(errs ...error) {
	f.t.Helper()
	if err := errors.Join(errs...); err != nil {
		f.t.Fatal(err)
	}
}

// open reads the directory as a gateway does when it starts.
func (f *fixture) open() {
	index, err := config.NewPeerIndex(&config.Config{Listen: ":4747"}, tunnel.Fingerprint{255})
	f.must(err)
	f.Dir = Open(f.path, f.record, index)
}

// write replaces a file atomically.
func (f *fixture) write(name, text string) {
	temporary := filepath.Join(f.path, ".new")
	f.must(os.WriteFile(temporary, []byte(text), 0o644), os.Rename(temporary, tabledir.Path(f.path, name)))
}

// expect polls in virtual time until every file has been checked. It compares the changes, which
// are written as +name and -name, and the peers that are then in effect.
func (f *fixture) expect(changes, peers string) {
	f.t.Helper()
	var got []string
	for range 2 * minSweep / PollInterval {
		time.Sleep(PollInterval)
		c, _ := f.Poll()
		for _, p := range c.Put {
			got = append(got, "+"+p.Name)
		}
		for _, name := range c.Remove {
			got = append(got, "-"+name)
		}
	}
	var active []string
	for _, p := range f.Peers() {
		active = append(active, fmt.Sprint(p.Name, "=", p.Allowed[0].Addr().As4()[2]))
	}
	slices.Sort(got)
	if got, active := strings.Join(got, " "), strings.Join(active, " "); got != changes || active != peers {
		f.t.Fatalf("changes %q and peers %q, want %q and %q; faults: %v", got, active, changes, peers, f.Faults())
	}
}

func (f *fixture) expectFaults(want ...string) {
	f.t.Helper()
	if got := f.Faults(); !slices.EqualFunc(got, want, func(err error, s string) bool { return strings.Contains(err.Error(), s) }) {
		f.t.Fatalf("faults %q, want %q", got, want)
	}
}

func TestChangesTouchOnlyTheirPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]string{"a": peerText(1, 1), "b": peerText(2, 2)})
		f.expect("", "a=1 b=2")
		f.write("c", peerText(3, 3))
		f.write("a", peerText(1, 1))
		f.expect("+c", "a=1 b=2 c=3")
		f.must(os.WriteFile(tabledir.Path(f.path, "a"), []byte(peerText(1, 11)), 0o644)) // This edit is in place.
		f.expect("+a", "a=11 b=2 c=3")
		f.write("b", peerText(2, 3))
		f.write("c", peerText(3, 2))
		f.expect("+b +c", "a=11 b=3 c=2")
		f.must(os.Remove(tabledir.Path(f.path, "a")))
		f.write("b", "# "+strings.ReplaceAll(peerText(2, 3), "\n", "\n# "))
		f.expect("-a -b", "c=2")
	})
}

func TestBadFileAffectsNoOtherPeer(t *testing.T) {
	oversized := peerText(9, 9) + "#" + strings.Repeat("x", config.MaxPeerFileSize-len(peerText(9, 9)))
	for text, fault := range map[string]string{
		"allowed = [":                     "bad.toml",
		"[[peer]]\n" + peerText(9, 9):     "no [[peer]] header",
		"version = 4\nnew = 1\n":          "upgrade sheaf",
		"name = 'x'\n" + peerText(9, 9):   "rename the file",
		peerText(1, 9):                    `already used by "good"`,
		peerText(9, 1):                    `already assigned to a peer, "good"`,
		peerText(255, 9):                  "this gateway's own",
		peerText(9, 9) + "colour = 'red'": `unknown key "colour"`,
		oversized:                         "64 KiB",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, map[string]string{"good": peerText(1, 1)})
			f.write("bad", text)
			f.expect("", "good=1")
			f.expectFaults(fault)
			f.write("bad", oversized[:config.MaxPeerFileSize])
			f.expect("+bad", "bad=9 good=1")
			f.expectFaults()
			f.write("bad", text) // The peer keeps its last valid settings.
			f.expect("", "bad=9 good=1")
			f.expectFaults(fault)
		})
	}
}

// Git deletes a file before it writes the new one.
func TestFileMayBeMissingForOnePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]string{"a": peerText(1, 1)})
		f.must(os.Remove(tabledir.Path(f.path, "a")))
		if c, scanned := f.Poll(); !scanned || len(c.Remove) > 0 {
			t.Fatalf("scanned: %v, change: %+v", scanned, c)
		}
		f.write("a", peerText(1, 1))
		f.expect("", "a=1")
	})
}

func TestUnusableDirectoryKeepsItsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]string{"a": peerText(1, 1)})
		f.must(os.Rename(f.path, f.path+".away"))
		f.expect("", "a=1")
		f.expectFaults("peers_dir")
		f.must(os.Rename(f.path+".away", f.path), os.Chmod(f.path, 0o777))
		f.write("b", peerText(2, 2))
		f.expect("", "a=1")
		f.expectFaults("chmod o-w")
		f.must(os.Chmod(f.path, 0o755))
		f.expect("+b", "a=1 b=2")
	})
}

// The kubelet writes a new hidden directory, and then replaces the link ..data that all files go through.
func TestConfigMapUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, nil)
		in := func(name string) string { return filepath.Join(f.path, name) }
		publish := func(generation string, files map[string]string) {
			f.must(os.Mkdir(in(generation), 0o755))
			for name, text := range files {
				f.must(os.WriteFile(tabledir.Path(in(generation), name), []byte(text), 0o644))
				if err := os.Symlink("..data/"+name+".toml", in(name+".toml")); !errors.Is(err, fs.ErrExist) {
					f.must(err)
				}
			}
			f.must(os.Symlink(generation, in("..data_tmp")), os.Rename(in("..data_tmp"), in("..data")))
		}
		publish("..1", map[string]string{"a": peerText(1, 1), "b": peerText(2, 2), "c": peerText(3, 3)})
		f.expect("+a +b +c", "a=1 b=2 c=3")
		publish("..2", map[string]string{"a": peerText(1, 1), "b": peerText(2, 7), "d": peerText(4, 3)})
		f.expect("+b +d -c", "a=1 b=7 d=3")
		f.expectFaults()
	})
}

func TestRefusedFileIsRefusedAgainAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]string{"owner": peerText(1, 1)})
		f.write("intruder", peerText(2, 1))
		f.expect("", "owner=1")
		f.must(f.SaveRecord(), os.Chtimes(tabledir.Path(f.path, "intruder"), time.Time{}, time.Unix(1, 0)))
		f.open()
		f.expect("", "owner=1")
		f.must(os.Remove(f.record))
		f.open()
		f.expect("", "intruder=1") // Without the record, the older file wins.
	})
}

func TestCreateLeavesNothingAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]string{"a": peerText(1, 1)})
		apply := func(name string) error { _, err := f.Sync(name); return err }
		create := func(name, text string, apply func(string) error) error {
			p, err := config.ParsePeer(name, []byte(text))
			f.must(err)
			return f.Create(p, apply)
		}
		f.must(create("a", peerText(1, 1), apply), create("b", peerText(2, 2), apply))
		if err := create("a", peerText(1, 5), apply); !errors.Is(err, fs.ErrExist) {
			t.Errorf("other settings: %v", err)
		}
		if create("c", peerText(3, 1), apply) == nil || create("d", peerText(4, 4), func(string) error { return fs.ErrClosed }) == nil {
			t.Error("a conflict or a failure to apply went unreported")
		}
		f.expect("", "a=1 b=2")
		if entries, _ := os.ReadDir(f.path); len(entries) != 2 {
			t.Errorf("files: %v", entries)
		}
	})
}

func TestReportIsBounded(t *testing.T) {
	var r Report
	var faults []error
	for i := range maxListed + 1 {
		r.Set(faults, slog.New(slog.DiscardHandler))
		if len(r.List()) != i {
			t.Fatalf("%d faults give %d lines", i, len(r.List()))
		}
		faults = append(faults, fmt.Errorf("%03d", i))
	}
	r.Set(append(faults, fs.ErrClosed), slog.New(slog.DiscardHandler))
	if list := r.List(); len(list) != maxListed+1 || !strings.HasPrefix(list[maxListed], "and 2 more") {
		t.Errorf("got %q", list[maxListed:])
	}
}

func FuzzPeerFile(f *testing.F) {
	f.Add([]byte(peerText(1, 1) + "reach = []\nrate = {burst = '1 s'}\nmap = {'192.168.1.0/24' = '10.1.1.0/24'}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		p, err := config.ParsePeer("a", text)
		if err != nil {
			return
		}
		first, err := config.MarshalPeer(p)
		if err == nil {
			p, err = config.ParsePeer("a", first)
		}
		if err != nil {
			t.Fatal(err)
		}
		if second, _ := config.MarshalPeer(p); string(first) != string(second) {
			t.Errorf("%s\nbecame\n%s", first, second)
		}
	})
}

func TestWarningsAreBounded(t *testing.T) {
	f := newFixture(t, nil)
	for i := range byte(maxListed + 2) {
		f.write(fmt.Sprint("p", i), "budget = '1.024 GB'\n"+peerText(i+1, i+1))
		if i < maxListed-1 {
			continue
		}
		f.open()
		got, more := f.Warnings(), int(i)+1-maxListed
		if len(got) != maxListed+min(more, 1) || more > 0 && !strings.Contains(got[maxListed], fmt.Sprint(more, " more")) {
			t.Errorf("%d files have the warnings %q", i+1, got)
		}
	}
}
