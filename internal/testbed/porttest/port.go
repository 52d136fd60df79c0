// Package porttest finds loopback ports for tests that must know an address before
// anything listens on it.
package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
)

// The range lies below the ephemeral ports, so the kernel does not give a port to an
// outgoing connection before the test has bound it.
const (
	first = 12000
	count = 20000
)

var (
	// start is random to keep test processes that run at the same time apart.
	start = rand.Uint32N(count)
	tried atomic.Uint32
)

// Free returns an address of the form 127.0.0.1:port that is unused for both TCP and UDP.
// It returns no port twice until the whole range has been used.
func Free(t testing.TB) string {
	t.Helper()
	var err error
	for range count {
		address := "127.0.0.1:" + strconv.Itoa(int(first+(start+tried.Add(1))%count))
		if err = bind(address); err == nil {
			return address
		}
	}
	t.Fatalf("no loopback port is free: %v", err)
	return ""
}

// bind checks that address can be bound for TCP and UDP.
func bind(address string) error {
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	return udp.Close()
}
