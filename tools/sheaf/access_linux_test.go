package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestControlSocketRejectsOtherUsers(t *testing.T) {
	if info, err := os.Stat(os.TempDir()); err != nil || info.Mode().Perm()&0o001 == 0 {
		t.Skip("needs a temporary directory that other users can enter")
	}
	p := clitest.NewPair(t, "127.0.0.1:1")
	started(t, p.Clients)
	giveAway(t, p.Control)
	refusedWith(t, "user 0 is listening", "status", "--control", p.Control)

	// The other user can connect now, and gets no answer.
	dir := filepath.Dir(p.Control)
	clitest.Must(t, os.Chmod(dir, 0o711), os.Chmod(filepath.Dir(dir), 0o711))
	runtime.LockOSThread()
	unix.RawSyscall(unix.SYS_SETRESUID, 0, clitest.OtherUser, 0) // of this thread only
	c, err := net.Dial("unix", p.Control)
	unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
	runtime.UnlockOSThread()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(c, "GET /status HTTP/1.0\r\n\r\n")
	if n, _ := c.Read(make([]byte, 1)); n > 0 {
		t.Error("another user is answered")
	}
}
