//go:build linux

package supervisor

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	_ "sheaf/internal/testbed/testenv"
)

// askRequest makes the store report its content once it has handled all earlier requests.
const askRequest = "X_ASK=1"

// A Store keeps descriptors for one service, as service_notify_message in systemd does.
type Store struct {
	// Socket is the value for NOTIFY_SOCKET.
	Socket string

	t       testing.TB
	room    int
	entries []entry // Only serve uses entries.
	answers chan []entry
}

type entry struct {
	name string
	file *os.File
}

// NewStore returns a store that lasts until the test ends. room is its FileDescriptorStoreMax.
func NewStore(t testing.TB, room int) *Store {
	s := &Store{Socket: filepath.Join(t.TempDir(), "notify"), t: t, room: room, answers: make(chan []entry)}
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.Socket})
	if err != nil {
		t.Fatal(err)
	}

	go s.serve(conn)
	t.Cleanup(func() {
		conn.Close()
		<-s.answers
	})
	return s
}

// Inheritance returns the files and the variables for the service's next process. The store still owns the files.
func (s *Store) Inheritance() (files []*os.File, env []string) {
	conn, err := net.Dial("unixgram", s.Socket)
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte(askRequest))
	}
	if err != nil {
		s.t.Fatal(err)
	}

	var names []string
	for _, e := range <-s.answers {
		files = append(files, e.file)
		names = append(names, e.name)
	}

	env = []string{"NOTIFY_SOCKET=" + s.Socket}
	if len(files) > 0 {
		env = append(env, "LISTEN_FDS="+strconv.Itoa(len(files)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	}
	return files, env
}

func (s *Store) serve(conn *net.UnixConn) {
	defer close(s.answers)
	defer s.remove(func(entry) bool { return true })

	message := make([]byte, 4096)
	control := make([]byte, 4096)
	for {
		n, controlSize, _, _, err := conn.ReadMsgUnix(message, control)
		if err != nil {
			return
		}

		var fds []int
		if rights, _ := unix.ParseSocketControlMessage(control[:controlSize]); len(rights) > 0 {
			fds, _ = unix.ParseUnixRights(&rights[0])
		}
		s.handle(strings.Split(string(message[:n]), "\n"), fds)
	}
}

// handle takes one request, and closes the descriptors that it does not store.
func (s *Store) handle(lines []string, fds []int) {
	name := "stored"
	for _, line := range lines {
		if value, found := strings.CutPrefix(line, "FDNAME="); found {
			name = value
		}
	}

	for _, fd := range fds {
		if slices.Contains(lines, "FDSTORE=1") && len(s.entries) < s.room {
			s.entries = append(s.entries, entry{name, os.NewFile(uintptr(fd), name)})
		} else {
			unix.Close(fd)
		}
	}

	switch {
	case slices.Contains(lines, "FDSTOREREMOVE=1"):
		s.remove(func(e entry) bool { return e.name == name })
	case slices.Contains(lines, askRequest):
		s.answers <- slices.Clone(s.entries)
	}
}

func (s *Store) remove(matches func(entry) bool) {
	for _, e := range s.entries {
		if matches(e) {
			e.file.Close()
		}
	}
	s.entries = slices.DeleteFunc(s.entries, matches)
}
