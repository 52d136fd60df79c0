//go:build linux && !slim

package fdstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// IsSupported is true if this build can pass a handover on, and take one.
const IsSupported = true

const (
	// storedName identifies the socket in the store. Every later release needs this name.
	storedName = "sheaf-handover"

	storeRequest  = "FDSTORE=1\nFDNAME=" + storedName
	removeRequest = "FDSTOREREMOVE=1\nFDNAME=" + storedName

	// notifyTimeout bounds the wait for room in the service manager's queue.
	notifyTimeout = 5 * time.Second
)

// notify sends a request to the service manager, with descriptors that it borrows.
func notify(request string, fds ...int) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return ErrNoStore
	}

	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return fmt.Errorf("notifying the service manager: %w", err)
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(notifyTimeout)) // Only a closed socket refuses that.

	// WriteMsgUnix refuses a connected datagram socket.
	var sendErr error
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Write(func(fd uintptr) bool {
			sendErr = send(int(fd), []byte(request), fds...)
			return sendErr != unix.EAGAIN
		})
	}
	if err := cmp.Or(err, sendErr); err != nil {
		return fmt.Errorf("notifying the service manager: %w", err)
	}
	return nil
}

// barrier returns once the service manager has handled all earlier requests. It then closes the pipe that came with
// BARRIER=1, as does a manager that does not know that request.
func barrier(ctx context.Context) error {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return fmt.Errorf("creating a pipe: %w", err)
	}
	reader := os.NewFile(uintptr(pipe[0]), "barrier")
	defer reader.Close()

	err := notify("BARRIER=1", pipe[1])
	unix.Close(pipe[1])
	if err != nil {
		return err
	}

	defer context.AfterFunc(ctx, func() { reader.Close() })()
	if _, err := io.Copy(io.Discard, reader); err != nil {
		return fmt.Errorf("waiting for the service manager: %w", cmp.Or(ctx.Err(), err))
	}
	return nil
}

// send sends one message with descriptors that it borrows. It never blocks.
func send(socket int, message []byte, fds ...int) error {
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	return unix.Sendmsg(socket, message, rights, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}
