//go:build linux && !slim

package fdstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/carryover"
)

const (
	// formatVersion is that of the messages in the stored socket.
	formatVersion = 1
	headerSize    = 5
	// maxRights is how many descriptors fit into one message (SCM_MAX_FD).
	maxRights = 253
	// sendBuffer has room for more files than a process can open. Each message counts as about 800 bytes.
	sendBuffer = 16 << 20
	// spareFiles is for the connections that arrive after a check, and for the files of the next process's start.
	spareFiles = 256
)

// A Slot is a place in the store for one handover. It ends with one call to [Slot.Leave] or [Slot.Cancel].
type Slot struct {
	socket int // socket is connected to the stored one.
}

// Reserve offers the service manager a socket, and waits until it has decided. [Slot.Check] says whether it has kept it.
func Reserve(ctx context.Context) (*Slot, error) {
	if err := notify(removeRequest); err != nil { // The store has room for only one socket.
		return nil, err
	}

	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("creating a pair of sockets: %w", err)
	}
	s := &Slot{socket: pair[0]}
	if unix.SetsockoptInt(s.socket, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBuffer) != nil {
		_ = unix.SetsockoptInt(s.socket, unix.SOL_SOCKET, unix.SO_SNDBUF, sendBuffer) // The kernel applies its limit.
	}

	err = notify(storeRequest, pair[1])
	unix.Close(pair[1])
	if err == nil {
		err = barrier(ctx)
	}
	if err != nil {
		s.Cancel()
		return nil, err
	}
	return s, nil
}

// Check fails with [ErrNoStore] unless the service manager has the socket. systemd does not answer a request, and
// newer versions close a refused descriptor in the background, so call Check as late as possible.
// It also fails if the process has too many open files for a handover.
func (s *Slot) Check() error {
	if send(s.socket, []byte{0}) != nil {
		return ErrNoStore
	}
	return checkOpenFiles()
}

// checkOpenFiles fails unless the process may open each of its files twice. Package net copies a socket's descriptor
// when it is saved, and again when it is restored.
func checkOpenFiles() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("reading the limit of open files: %w", err)
	}
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("counting the open files: %w", err)
	}

	if needed := uint64(2*len(open) + spareFiles); needed > limit.Cur {
		return fmt.Errorf("a handover needs %d open files, but the limit is %d; raise LimitNOFILE", needed, limit.Cur)
	}
	return nil
}

// Cancel removes the socket from the store.
func (s *Slot) Cancel() {
	_ = notify(removeRequest) // Otherwise the next process empties the socket.
	unix.Close(s.socket)
}

// Leave puts a handover into the store. It closes the handover, even if it fails.
func (s *Slot) Leave(h *carryover.Handover) error {
	defer h.Close()
	if err := s.write(h); err != nil {
		s.Cancel()
		return fmt.Errorf("passing %d files to the service manager: %w", len(h.Files), err)
	}
	unix.Close(s.socket)
	return nil
}

func (s *Slot) write(h *carryover.Handover) error {
	memfd, err := unix.MemfdCreate(storedName, unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	state := os.NewFile(uintptr(memfd), storedName)
	defer state.Close()
	if _, err := state.Write(h.State); err != nil {
		return err
	}

	header := binary.BigEndian.AppendUint32([]byte{formatVersion}, uint32(len(h.Files)))
	if err := send(s.socket, header, memfd); err != nil {
		return err
	}

	for files := range slices.Chunk(h.Files, maxRights) {
		fds, err := descriptorsOf(files)
		if err == nil {
			err = send(s.socket, nil, fds...)
		}
		if errors.Is(err, unix.EAGAIN) {
			return errors.New("the socket's buffer is full; raise the sysctl net.core.wmem_max")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// descriptorsOf returns numbers that are valid while the files stay open. File.Fd could make a socket blocking.
func descriptorsOf(files []*os.File) (fds []int, err error) {
	for _, f := range files {
		raw, err := f.SyscallConn()
		if err != nil {
			return nil, err
		}
		if err := raw.Control(func(fd uintptr) { fds = append(fds, int(fd)) }); err != nil {
			return nil, err
		}
	}
	return fds, nil
}
