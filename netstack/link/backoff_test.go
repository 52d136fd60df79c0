//go:build linux

package link

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A vhost-user front end at the wrong port is served ever more slowly. All connections wait in the backlog before
// Read begins, so only the pauses take virtual time.
func TestWrongHypervisorIsSlowedDown(t *testing.T) {
	for fault, open := range map[string]func(Config) (*Stream, error){"vhost-user": OpenStream, "passt": OpenPasst} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "s")
			s, err := open(Config{Path: path})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			for range 8 {
				dialStreamSocket(t, path).Write([]byte{1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0})
			}
			go s.Read([][]byte{make([]byte, MaxFrame)}, []int{0})
			time.Sleep(2 * time.Second)
			if st := s.Status(); !strings.Contains(st.Fault, fault) || !s.viaHelper && st.Connects != 8 {
				t.Errorf("the status is %+v, want the fault %q, and 8 connects unless a helper connects", st, fault)
			}
		})
	}
}
