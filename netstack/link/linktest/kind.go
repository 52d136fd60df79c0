// Package linktest is a conformance suite for implementations of link.Link. It checks the documented behaviour of
// Link and Status, and recovery from killed guests, gateway restarts and stale sockets.
//
// A package that implements a Link runs it like this:
//
//	func TestConformance(t *testing.T) { linktest.Run(t, linktest.Kind{ ... }) }
//
// The suite changes the process's umask and counts its descriptors, so no other test may run in parallel with it.
package linktest

import (
	"path/filepath"
	"runtime"
	"testing"

	"sheaf/netstack/link"
)

// A Kind describes one implementation of Link to the suite.
type Kind struct {
	// Open creates the gateway's Link, using the socket at path.
	Open func(path string) (link.Link, error)

	// Start starts a new guest whose NIC uses the socket at path. It may return before the guest is connected, in
	// which case Send may block.
	Start func(path string) (Guest, error)

	// Dials is true if the guest creates the socket and the gateway dials it.
	Dials bool

	// Silent is true if the link detects a dead guest only by sending to it.
	Silent bool

	// Outlives is true if a running guest keeps working after a gateway restart, without any action of its own.
	Outlives bool

	// SecondServed is true if a second guest waits and is served once the first has gone. It is false if a second
	// guest is rejected.
	SecondServed bool

	// Rubbish maps test case names to functions that send invalid input, for which the link must disconnect the
	// guest.
	Rubbish map[string]func(Guest) error

	// Torn maps test case names to functions that leave an operation half done. The suite then kills the guest.
	Torn map[string]func(Guest) error
}

// A Guest emulates the hypervisor and the driver on the other side of a Link. Send and Receive may run
// concurrently, and must not allocate when they succeed. Kill makes both return an error.
type Guest interface {
	// Send sends one frame, and blocks while there is no room for it. It must also send frames of invalid size.
	Send(frame []byte) error

	// Receive waits for the next frame from the gateway, copies it into buf and returns its length. Between calls,
	// the guest must not buffer more frames than a real driver would.
	Receive(buf []byte) (int, error)

	// Kill stops the guest abruptly, as if its hypervisor had received SIGKILL.
	Kill()
}

// Run runs the suite.
func Run(t *testing.T, k Kind) {
	warmUp(t, k)
	all := []conformance{
		{"frames in order", testOrder},
		{"sizes from the guest", testSizesIn},
		{"sizes to the guest", testSizesOut},
		{"batches", testBatches},
		{"buffers of Read are borrowed", testReadBorrows},
		{"frames of Write are borrowed", testWriteBorrows},
		{"Read waits for a guest", testReadWaits},
		{"Write drops without a guest", testWriteDrops},
		{"Write waits for room", testWriteWaits},
		{"Write returns when the guest goes", testWriteGuestGoes},
		{"the guest waits for Read", testGuestWaits},
		{"guests come and go", testGuests},
		{"a guest dies in the middle", testTorn},
		{"invalid input", testRubbish},
		{"gateway restart", testGateway},
		{"Close wakes", testCloseWakes},
		{"Close again", testCloseAgain},
		{"Close without a guest", testCloseAlone},
		{"Status does not wait", testStatusAtOnce},
		{"no allocation", testAllocations},
	}
	if !k.Dials {
		all = append(all, listening...)
	}
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			noLeaks(t)
			c.test(t, k)
		})
	}
}

// A conformance is one named test of the suite.
type conformance struct {
	name string
	test func(*testing.T, Kind)
}

// listening holds the tests that apply only if the gateway creates the socket.
var listening = []conformance{
	{"a second guest", testSecond},
	{"what is at the path", testPath},
	{"mode of the socket", testMode},
}

// warmUp makes the runtime open its permanent descriptors, such as the poller's, before the leak checks count
// descriptors.
func warmUp(t *testing.T, k Kind) {
	r := newRig(t, k)
	r.guest()
	r.stop()
	runtime.GC()
}

func socketPath(t testing.TB) string { return filepath.Join(t.TempDir(), "guest") }
