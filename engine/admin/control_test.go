package admin

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestStaleSocketIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()
	again, err := listenControl(path)
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
	if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := listenControl(path); err == nil {
		t.Error("a file was replaced")
	}
}

func TestRequestSizeLimit(t *testing.T) {
	h := command(func(string) error { return nil })
	for size, want := range map[int]int{maxRequest: http.StatusOK, maxRequest + 1: http.StatusBadRequest} {
		w := httptest.NewRecorder()
		h(w, httptest.NewRequest(http.MethodPut, "/", strings.NewReader(strconv.Quote(strings.Repeat("x", size-2)))))
		if w.Code != want {
			t.Errorf("%d bytes: status %d, want %d", size, w.Code, want)
		}
	}
}

func TestFailedListenLeavesNoSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	if _, err := Listen(Config{Control: path, Metrics: "127.0.0.1"}); err == nil || !strings.Contains(err.Error(), "metrics = ") {
		t.Errorf("an address without a port: %v", err)
	}
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the control socket remains: %v", err)
	}
}
