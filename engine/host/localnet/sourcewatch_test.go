package localnet

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/logtest"
)

type fakeSocket struct{ isClosed atomic.Bool }

func (s *fakeSocket) Close() error {
	s.isClosed.Store(true)
	return nil
}

func TestSocketsOutlastOnlyAShortAbsenceOfTheirSource(t *testing.T) {
	leased, other := netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("fd00::7")
	for absence, wantClosed := range map[time.Duration]bool{
		0:                               false,
		absenceTime - 1:                 false,
		absenceTime + watchInterval + 1: true,
	} {
		for _, phase := range []time.Duration{1, watchInterval / 2, watchInterval - 1} {
			synctest.Test(t, func(t *testing.T) {
				var log logtest.Buffer
				var isMissing atomic.Bool
				w := newSourcePicker(new(config.Config), log.Logger()).watch
				w.isUsable = func(a netip.Addr) bool { return a != leased || !isMissing.Load() }

				var socket, bystander fakeSocket
				removeSocket := w.add(leased, &socket)
				removeBystander := w.add(other, &bystander)
				for range 3 { // The absences do not add up.
					time.Sleep(time.Minute + phase)
					isMissing.Store(true)
					time.Sleep(absence)
					isMissing.Store(false)
				}

				if socket.isClosed.Load() != wantClosed || bystander.isClosed.Load() {
					t.Errorf("after absences of %v, the socket is closed: %t, want %t; that of another source is closed: %t",
						absence, socket.isClosed.Load(), wantClosed, bystander.isClosed.Load())
				}
				if hasWarned := strings.Contains(log.String(), "lost their source address"); hasWarned != wantClosed {
					t.Errorf("after absences of %v, the log has a warning: %t, want %t", absence, hasWarned, wantClosed)
				}

				removeSocket()
				removeBystander()
				time.Sleep(2 * watchInterval) // The bubble fails if a watch is still running then.
			})
		}
	}
}
