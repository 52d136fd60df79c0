//go:build linux && !slim

package fdstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/carryover"
)

// firstInherited is the first descriptor that a service manager passes (SD_LISTEN_FDS_START).
const firstInherited = 3

var errIncomplete = errors.New("the previous process left an incomplete state")

// Take returns the handover that the previous process has left, or nil. The caller owns it. Even after an error, the
// store is empty, so that a gateway that fails to start does not keep the TUN interface.
func Take() (*carryover.Handover, error) {
	// LISTEN_PID may name a script that has started this process. The name shows whom the socket is meant for.
	position := slices.Index(strings.Split(os.Getenv("LISTEN_FDNAMES"), ":"), storedName)
	if position < 0 {
		return nil, nil
	}
	for _, name := range []string{"LISTEN_PID", "LISTEN_PIDFDID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		os.Unsetenv(name)
	}
	return takeFrom(firstInherited + position)
}

// takeFrom empties and closes the stored socket.
func takeFrom(socket int) (*carryover.Handover, error) {
	defer func() { _ = notify(removeRequest) }() // An empty socket does no harm in the store.

	// A script may have closed the socket, and its number may then belong to something else.
	if kind, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || kind != unix.SOCK_DGRAM {
		return nil, errors.New("the stored socket has not reached this process")
	}
	defer unix.Close(socket)

	header, files, err := drain(socket)
	if len(files) == 0 {
		return nil, err
	}

	state := files[0]
	defer state.Close()
	h := &carryover.Handover{Files: files[1:]}
	if err == nil {
		err = checkHeader(header, len(h.Files))
	}
	if err == nil {
		h.State, err = readState(state)
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// drain reads all messages. It returns the first one that has descriptors, and the files of all, even with an error.
func drain(socket int) (header []byte, files []*os.File, failure error) {
	message := make([]byte, headerSize)
	control := make([]byte, unix.CmsgSpace(4*maxRights))
	for {
		n, controlSize, flags, _, err := unix.Recvmsg(socket, message, control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
		if err == unix.EAGAIN {
			return header, files, failure
		}
		if err != nil {
			return header, files, fmt.Errorf("reading the stored socket: %w", err)
		}

		// The kernel has closed the files that did not fit. The later ones must still leave the socket.
		if flags&unix.MSG_CTRUNC != 0 {
			failure = errors.New("this process may not open as many files as the previous one left; raise LimitNOFILE")
		}
		if len(files) == 0 {
			header = slices.Clone(message[:n])
		}
		files = appendFiles(files, control[:controlSize])
	}
}

// appendFiles appends the files of a message's control data, which the kernel has written.
func appendFiles(files []*os.File, control []byte) []*os.File {
	messages, _ := unix.ParseSocketControlMessage(control)
	for i := range messages {
		fds, _ := unix.ParseUnixRights(&messages[i])
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), storedName))
		}
	}
	return files
}

func checkHeader(header []byte, files int) error {
	switch {
	case len(header) > 0 && header[0] != formatVersion:
		return fmt.Errorf("the stored socket has version %d, but this program reads version %d", header[0], formatVersion)
	case len(header) != headerSize || binary.BigEndian.Uint32(header[1:]) != uint32(files):
		return errIncomplete
	}
	return nil
}

// readState reads into a buffer of the right size, because a growing one would leave copies of the secrets behind.
func readState(memfd *os.File) ([]byte, error) {
	info, err := memfd.Stat()
	if err != nil {
		return nil, err
	}

	state := make([]byte, info.Size())
	_, err = memfd.ReadAt(state, 0)
	return state, err
}
