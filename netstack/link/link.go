// Package link connects the gateway to the NICs of virtual machines. Each type of link exchanges Ethernet frames
// with a hypervisor directly, without a network interface on the host.
package link

import "sheaf/netstack/stats"

// These are the sizes in bytes of an Ethernet frame without preamble and frame check sequence (IEEE 802.3-2022
// clause 3.1). Guests are not offered segmentation offload, so a valid frame never exceeds the MTU plus the
// header.
const (
	HeaderLen = 14
	MinFrame  = HeaderLen
	MaxMTU    = 65535 - HeaderLen
	MaxFrame  = HeaderLen + MaxMTU
)

// batchSize is the BatchSize of the links in this package. Larger batches do not lower the cost per frame
// (BenchmarkStream), and a reader needs MaxFrame bytes for each frame of a batch.
const batchSize = 64

// Config specifies the socket through which a guest connects.
type Config struct {
	Path  string // the path of a Unix socket, at most 107 bytes
	Dial  bool   // for a Stream: the hypervisor listens at Path, and the gateway dials it
	Guest string // for a Dgram: the path of the guest's socket; the default is Path + ".guest"
}

// A Link carries Ethernet frames to and from one guest. It outlives the guest: while no guest is connected, Read
// blocks and Write drops frames. Its methods are safe for concurrent use, but only one goroutine may be in Read
// and one in Write.
type Link interface {
	// Read waits for frames from the guest, stores them in bufs[i][:sizes[i]] for i < n, and returns n > 0. bufs
	// and sizes must have BatchSize elements, and each buffer must hold MaxFrame bytes. Read borrows them for the
	// call.
	//
	// Frames shorter than MinFrame or longer than MaxFrame are counted and skipped, unless the link type treats
	// them as a fault. While nobody calls Read, the guest is blocked, and the link does not notice guests
	// connecting or disconnecting. The only error is os.ErrClosed, possibly wrapped, after Close.
	Read(bufs [][]byte, sizes []int) (n int, err error)

	// Write sends frames to the guest in order, and blocks while the guest has no room. It drops frames of invalid
	// size, and all frames while the guest is disconnected or faulty. It borrows the frames for the call and does
	// not modify them. The only error is os.ErrClosed, possibly wrapped, after Close.
	Write(frames [][]byte) error

	// BatchSize is the greatest n that Read returns, and the best number of frames for
	// a Write. It does not change.
	BatchSize() int

	// Status returns the link's state and counters. A blocked Read or Write does not delay it.
	Status() Status

	// Close releases the link's sockets and files, and unblocks Read and Write. Further calls do nothing.
	Close() error
}

// A Status describes a Link. See [stats.Link].
type Status = stats.Link
