//go:build !slim

package adoptrelay

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// A traffic describes a connection between the hub and a mock server.
type traffic struct {
	// toServer and toHub count the bytes that have been written, but not read.
	toServer, toHub atomic.Int64
	isServerReading atomic.Bool
}

// isQuiet reports whether the server has answered everything, and the hub has read those answers.
func (t *traffic) isQuiet() bool {
	return t.toServer.Load() == 0 && t.isServerReading.Load() && t.toHub.Load() == 0
}

// A serverSocket is the mock server's end of a connection.
type serverSocket struct {
	*net.TCPConn
	*traffic
}

func (s serverSocket) Read(b []byte) (int, error) {
	s.isServerReading.Store(true)
	n, err := s.TCPConn.Read(b)
	s.isServerReading.Store(false)
	s.toServer.Add(int64(-n))
	return n, err
}

func (s serverSocket) Write(b []byte) (int, error) {
	s.toHub.Add(int64(len(b)))
	return s.TCPConn.Write(b)
}

// A hubSocket is the hub's end. The hub waits only briefly for a server's ticket or alert, and a slow machine must not
// make it miss one. A wait therefore times out only once the connection is quiet.
type hubSocket struct {
	*net.TCPConn
	*traffic
	writes *atomic.Int32
	// isWaiting is set unless the last deadline was meant to interrupt a read.
	isWaiting atomic.Bool
}

func (s *hubSocket) SetReadDeadline(t time.Time) error {
	s.isWaiting.Store(time.Until(t) > 0)
	return s.TCPConn.SetReadDeadline(t)
}

func (s *hubSocket) Read(b []byte) (int, error) {
	for {
		n, err := s.TCPConn.Read(b)
		s.toHub.Add(int64(-n))
		if !errors.Is(err, os.ErrDeadlineExceeded) || !s.isWaiting.Load() || s.isQuiet() {
			return n, err
		}
		_ = s.TCPConn.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	}
}

func (s *hubSocket) Write(b []byte) (int, error) {
	s.writes.Add(1)
	s.toServer.Add(int64(len(b)))
	return s.TCPConn.Write(b)
}
