package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/bill"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
)

// storedHub returns a stopped hub whose file has 100 bytes for peer a.
func storedHub(t *testing.T) *hub {
	h := newHub(t, "2030-06-01", true)
	h.put("a", "1", free)
	h.send("a", 100)
	h.Close()
	return h
}

// resume starts a hub, and counts 5 bytes for peer a.
func (h *hub) resume() {
	h.start()
	h.put("a", "1", free)
	h.send("a", 5)
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return text
}

// onDisk returns the link bytes that a crash would leave.
func onDisk(path string) string {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "none"
	}
	s, err := parseSheet(text)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(s.total(current).Link)
}

func (h *hub) wantOnDisk(want string) {
	h.t.Helper()
	if got := onDisk(h.path); got != want {
		h.t.Errorf("after %v the file has %s bytes, want %s", h.up, got, want)
	}
}

// setSync replaces the wait for the disk until the test ends.
func setSync(t *testing.T, sync func(*os.File) error) {
	original := durable.Sync
	t.Cleanup(func() { durable.Sync = original })
	durable.Sync = sync
}

func TestVersion1OpensWhole(t *testing.T) {
	text := read(t, "testdata/version1.bills")
	s, err := parseSheet(text)
	must(t, err)
	if again, err := appendSheet(nil, s); err != nil || !bytes.Equal(again, text) {
		t.Errorf("the file became %s, %v", again, err)
	}
	h := newHub(t, "2030-06-17", false)
	h.path, h.day = filepath.Join(t.TempDir(), "bills"), 15
	must(t, os.WriteFile(h.path, text, 0o600))
	h.restart()
	h.put("renamed", "0123456789abcdef0123", free)
	h.want("renamed", "2030-06-15 200, 2030-05-15 3000")
	h.wantForecast("renamed", 3000, false)
}

func TestWritesAreRare(t *testing.T) {
	h, writes := newHub(t, "2030-06-01", true), 0
	setSync(t, func(f *os.File) error {
		if strings.HasPrefix(filepath.Base(f.Name()), ".sheaf") {
			writes++
		}
		return nil
	})
	h.put("a", "1", free)
	h.send("a", 1e6)
	h.pass(minWriteGap - 1)
	h.wantOnDisk("none")
	h.pass(1)
	h.wantOnDisk("1000000")
	for range 2 * 60 * 12 {
		h.send("a", 1)
		h.pass(Interval)
	}
	if writes != 14 { // They are after 10, 20, 40 ... 1,280 s, and then every 15 minutes.
		t.Errorf("%d writes in two hours", writes)
	}
	h.pass(maxWriteGap)
	writes = 0
	h.pass(oneDay)
	if writes > 0 {
		t.Error("an idle hub writes")
	}
	h.send("a", 1)
	h.pass(0)
	h.send("a", 10_115) // This is 1 % of the month.
	h.pass(minWriteGap)
	h.wantOnDisk("1001441")
	h.send("a", 1)
	h.pass(0)
	h.wantOnDisk("1011557")
}

func TestBillsSurviveAPowerFailure(t *testing.T) {
	h := newHub(t, "2030-06-01", false)
	disk := durabletest.Watch(t, t.TempDir())
	h.path = filepath.Join(disk.Dir, "lib/bills")
	h.resume()
	for range 2 {
		h.send("a", 100)
		disk.Check(h.save, func(dir string) string { return onDisk(filepath.Join(dir, "lib/bills")) })
	}
}

func TestFullDiskLosesNothing(t *testing.T) {
	h, full := storedHub(t), true
	h.resume()
	setSync(t, func(*os.File) error {
		if full {
			return syscall.ENOSPC
		}
		return nil
	})
	h.pass(minWriteGap)
	h.pass(retryGap)
	h.wantFault("no space left")
	h.wantOnDisk("100")
	if files, _ := os.ReadDir(filepath.Dir(h.path)); len(files) != 2 || strings.Count(h.logged.String(), "\n") != 1 {
		t.Errorf("the directory has %v, and the log:\n%s", files, &h.logged)
	}
	full = false
	h.pass(retryGap)
	h.wantFault("")
	h.wantOnDisk("105")
}

func TestDamagedFileIsSetAside(t *testing.T) {
	h := storedHub(t)
	good := string(read(t, h.path))
	for i, text := range []string{"", "{}", "null", good[:len(good)/2], strings.Replace(good, ":100", ":900", 1)} {
		must(t, os.WriteFile(h.path, []byte(text), 0o600))
		h.resume()
		h.pass(minWriteGap)
		aside := h.path + ".damaged" + strings.TrimPrefix(fmt.Sprint(i+1), "1")
		h.wantFault(aside)
		if string(read(t, aside)) != text || !strings.Contains(h.logged.String(), aside) {
			t.Errorf("%q was not kept and reported:\n%s", text, &h.logged)
		}
		h.wantOnDisk("5")
		h.reload()
		h.wantFault("")
		h.Close()
	}
}

func TestUnusableFileIsLeftAlone(t *testing.T) {
	const newer = `{"version":2,"crc32":"other","bills":[]}`
	for fault, spoil := range map[string]func(path string) error{
		"needs a newer sheaf": func(path string) error { return os.WriteFile(path, []byte(newer), 0o600) },
		"not a regular file":  func(path string) error { return os.Mkdir(path, 0o700) },
		"larger than": func(path string) error {
			return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, maxFileSize+1))
		},
	} {
		h := storedHub(t)
		must(t, errors.Join(os.Rename(h.path, h.path+".good"), spoil(h.path)))
		before, _ := os.Stat(h.path)
		h.resume()
		h.pass(time.Hour)
		h.wantFault(fault)
		h.Close()
		if after, err := os.Stat(h.path); err != nil || !os.SameFile(before, after) || after.Size() != before.Size() {
			t.Errorf("%s: the file was changed", fault)
		}

		// What is counted in memory is added to the file that the operator puts back.
		h.resume()
		must(t, errors.Join(os.Remove(h.path), os.Rename(h.path+".good", h.path)))
		h.reload()
		h.wantFault("")
		h.send("a", 1)
		h.pass(minWriteGap)
		h.wantOnDisk("106")
	}
}

func TestTwoGatewaysDoNotShareAFile(t *testing.T) {
	h := storedHub(t)
	h.start()
	other := &hub{t: t, path: h.path, wall: h.wall}
	other.resume()
	other.wantFault("in use by another gateway")
	other.want("a", "2030-06 5")
	h.Close()
	other.pass(time.Hour)
	other.Close()
	h.wantOnDisk("100")
}

// A directory in place of the lock file makes the storage unwritable even for root.
func TestUnwritableStorage(t *testing.T) {
	for _, changed := range []bool{false, true} {
		h := storedHub(t)
		must(t, errors.Join(os.Remove(h.path+".lock"), os.Mkdir(h.path+".lock", 0o700)))
		h.resume()
		h.pass(minWriteGap)
		h.wantFault("not saved")
		h.want("a", "2030-06 105")
		must(t, os.Remove(h.path+".lock"))
		if changed {
			must(t, os.WriteFile(h.path, append(read(t, h.path), '\n'), 0o600))
		}
		h.pass(retryGap)
		if changed {
			h.wantFault("has changed")
			h.wantOnDisk("100")
		} else {
			h.wantFault("")
			h.wantOnDisk("105")
		}
	}
}

func TestReloadMovesTheFile(t *testing.T) {
	h := storedHub(t)
	h.resume()
	first := h.path
	h.path += "2"
	h.reload()
	h.pass(minWriteGap)
	h.wantOnDisk("105")
	must(t, h.Configure(Config{BillsFile: first}, h.wall)) // An existing file is neither replaced nor counted twice.
	h.send("a", 1)
	h.Close()
	h.wantOnDisk("106")
	if onDisk(first) != "100" {
		t.Errorf("the first file has %s", onDisk(first))
	}
}

func FuzzBillsFile(f *testing.F) {
	_, bills, _ := bytes.Cut(read(f, "testdata/version1.bills"), []byte(`"bills":`))
	f.Add(bytes.TrimSuffix(bills, []byte("}\n")))
	f.Add([]byte(`{"peers":{"a":null}}`))
	f.Add([]byte(`{"peers":{"a":{"rate":{"days":[1],"age_ns":-99999999999999999}}}}`))
	f.Fuzz(func(t *testing.T, bills []byte) {
		s, err := parseSheet(appendEnvelope(nil, bills))
		if err != nil {
			return
		}
		for _, e := range s.Peers {
			e.present = true
		}
		now := at("2030-06-01")
		s.sum(current, now, free)
		before := s.total(current).Link
		if !s.advance(bill.Day(15), now, oneDay) && s.total(current).Link != before {
			t.Errorf("%d bytes became %d", before, s.total(current).Link)
		}
	})
}
