//go:build linux && !slim

package fdstore

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/supervisor"
	_ "sheaf/internal/testbed/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reserve returns a slot in a new store that has room for some descriptors.
func reserve(t *testing.T, room int) (*supervisor.Store, *Slot) {
	t.Helper()
	store := supervisor.NewStore(t, room)
	t.Setenv("NOTIFY_SOCKET", store.Socket)
	slot, err := Reserve(t.Context())
	must(t, err)
	return store, slot
}

// newHandover returns a handover of pipes, each of which has its own position to read, and their other ends.
func newHandover(t *testing.T, files int) (h *carryover.Handover, writers []*os.File) {
	h = &carryover.Handover{State: []byte("secret")}
	for i := range files {
		r, w, err := os.Pipe()
		must(t, err)
		t.Cleanup(func() { w.Close() })
		_, err = w.WriteString(strconv.Itoa(i))
		must(t, err)
		h.Files = append(h.Files, r)
		writers = append(writers, w)
	}
	return h, writers
}

// inherit returns the descriptor that the next process would get.
func inherit(t *testing.T, store *supervisor.Store) int {
	t.Helper()
	files, _ := store.Inheritance()
	if len(files) != 1 {
		t.Fatalf("the store has %d files, want 1", len(files))
	}
	fd, err := unix.FcntlInt(files[0].Fd(), unix.F_DUPFD_CLOEXEC, 0)
	must(t, err)
	return fd
}

func wantNothingLeft(t *testing.T, store *supervisor.Store, writers []*os.File) {
	t.Helper()
	if files, _ := store.Inheritance(); len(files) != 0 {
		t.Errorf("the store has %d files, want none", len(files))
	}
	for i, w := range writers {
		if _, err := w.WriteString("x"); !errors.Is(err, unix.EPIPE) {
			t.Fatalf("writing to file %d: got %v, want EPIPE because it is closed everywhere", i, err)
		}
	}
}

func TestHandoverArrivesOnce(t *testing.T) {
	for _, count := range []int{0, 1, maxRights, maxRights + 1} {
		store, slot := reserve(t, 1)
		must(t, slot.Check())
		left, writers := newHandover(t, count)
		must(t, slot.Leave(left))

		first, second := inherit(t, store), inherit(t, store)
		h, err := takeFrom(first)
		must(t, err)
		if string(h.State) != "secret" || len(h.Files) != count {
			t.Fatalf("got the state %q and %d files, want \"secret\" and %d", h.State, len(h.Files), count)
		}
		fds, err := descriptorsOf(h.Files)
		must(t, err)
		for i, f := range h.Files {
			want := strconv.Itoa(i)
			got, _ := io.ReadAll(io.LimitReader(f, int64(len(want))))
			status, _ := unix.FcntlInt(uintptr(fds[i]), unix.F_GETFL, 0)
			flags, _ := unix.FcntlInt(uintptr(fds[i]), unix.F_GETFD, 0)
			if string(got) != want || status&unix.O_NONBLOCK == 0 || flags&unix.FD_CLOEXEC == 0 {
				t.Fatalf("file %d has %q and the flags %#x and %#x, want its position, O_NONBLOCK and FD_CLOEXEC", i, got, status, flags)
			}
		}
		h.Close()

		if again, err := takeFrom(second); again != nil || err != nil {
			t.Errorf("a second process got %v, %v, want nothing", again, err)
		}
		wantNothingLeft(t, store, writers)
	}
}

func TestManagerWithoutAStore(t *testing.T) {
	if _, err := Reserve(t.Context()); !errors.Is(err, ErrNoStore) {
		t.Errorf("Reserve without a manager: got %v, want ErrNoStore", err)
	}

	store, slot := reserve(t, 0)
	if err := slot.Check(); !errors.Is(err, ErrNoStore) {
		t.Errorf("Check: got %v, want ErrNoStore", err)
	}
	h, writers := newHandover(t, 1)
	if slot.Leave(h) == nil {
		t.Error("Leave succeeded, want an error")
	}
	wantNothingLeft(t, store, writers)
}

func TestManagerThatNeverReads(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	silent, err := net.ListenPacket("unixgram", path)
	must(t, err)
	defer silent.Close()
	t.Setenv("NOTIFY_SOCKET", path)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Reserve(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestReserveReplacesAnEarlierSocket(t *testing.T) {
	store, earlier := reserve(t, 1)
	defer unix.Close(earlier.socket)
	slot, err := Reserve(t.Context())
	must(t, err)
	must(t, slot.Check())
	slot.Cancel()
	wantNothingLeft(t, store, nil)
}

func TestFullBufferLeavesNothing(t *testing.T) {
	store, slot := reserve(t, 1)
	must(t, unix.SetsockoptInt(slot.socket, unix.SOL_SOCKET, unix.SO_SNDBUF, 0))
	h, writers := newHandover(t, 1)
	for range 20 * maxRights {
		h.Files = append(h.Files, h.Files[0])
	}
	if err := slot.Leave(h); err == nil || !strings.Contains(err.Error(), "wmem_max") {
		t.Errorf("got %v, want an error that names the sysctl", err)
	}
	wantNothingLeft(t, store, writers)
}

// A process may be killed between any two messages, while it writes or while it reads.
func TestUnusableHandoverIsClosed(t *testing.T) {
	for _, test := range []struct {
		name, header, want string
	}{
		{"a file is missing", "\x01\x00\x00\x00\x02", "incomplete"},
		{"the header has been read", "", "incomplete"},
		{"a later version", "\x02\x00\x00\x00\x01", "version 2"},
	} {
		store, slot := reserve(t, 1)
		left, writers := newHandover(t, 2)
		fds, err := descriptorsOf(left.Files)
		must(t, err)
		must(t, send(slot.socket, []byte(test.header), fds[0]))
		must(t, send(slot.socket, nil, fds[1]))
		left.Close()
		unix.Close(slot.socket)

		if h, err := takeFrom(inherit(t, store)); h != nil || err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, %v, want an error with %q", test.name, h, err, test.want)
		}
		wantNothingLeft(t, store, writers)
	}
}

func TestTakeLeavesOtherDescriptorsAlone(t *testing.T) {
	t.Setenv("LISTEN_FDNAMES", "other")
	if h, err := Take(); h != nil || err != nil || os.Getenv("LISTEN_FDNAMES") == "" {
		t.Errorf("with another name: got %v, %v, want nothing and an unchanged environment", h, err)
	}

	file, err := os.Open(os.DevNull)
	must(t, err)
	t.Setenv("LISTEN_FDNAMES", strings.Repeat("other:", int(file.Fd())-firstInherited)+storedName)
	if h, err := Take(); h != nil || err == nil || os.Getenv("LISTEN_FDNAMES") != "" {
		t.Errorf("without the socket: got %v, %v, want an error and an unset variable", h, err)
	}
	must(t, file.Close())
}

func TestCheckNeedsRoomForACopyOfEachFile(t *testing.T) {
	_, slot := reserve(t, 1)
	defer slot.Cancel()
	h, _ := newHandover(t, 100)
	defer h.Close()

	var original unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &original))
	defer func() { must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &original)) }()

	open, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	const slack = 20 // The stand-in for the service manager opens and closes files in this process too.
	needed := uint64(2*len(open) + spareFiles)
	for limit, fits := range map[uint64]bool{needed + slack: true, needed - slack: false} {
		must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: original.Max}))
		if err := slot.Check(); (err == nil) != fits || errors.Is(err, ErrNoStore) {
			t.Errorf("with %d open files and a limit of %d, the error is %v; want them to fit: %v", len(open), limit, err, fits)
		}
	}
}
