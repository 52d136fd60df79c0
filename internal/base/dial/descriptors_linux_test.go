package dial

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestDialsLeaveDescriptorsSpare(t *testing.T) {
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 64, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := TCP(t.Context(), l.Addr().String())
	for ; err == nil; c, err = TCP(t.Context(), l.Addr().String()) {
		defer c.Close()
	}
	if !errors.Is(err, syscall.EMFILE) || !strings.Contains(err.Error(), "60 of 64") {
		t.Errorf("the last dial fails with %v", err)
	}
}
