package stack

import (
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip"

	"sheaf/netstack/internal/budget"
)

// A segment costs gVisor many times the bytes of a short message. While the reader pauses, small segments therefore
// fill the receive buffer before its window has closed. gVisor then drops further ones in silence, and their sender
// backs off and gives up, as in an outage.
//
// Like Linux, the account then collapses the segments: it moves their bytes into one slice. It shrinks gVisor's buffer
// so that the window ends where it did. The sender can thus fill the window, and then waits for it to open.

// bufferPerWindow is how many bytes of its receive buffer gVisor needs to offer one byte of window.
const bufferPerWindow = 2

// collapsed holds the bytes that were taken out of gVisor ahead of the reader.
type collapsed struct {
	// mu orders the reads of the endpoint, and guards the fields. Take it before the endpoint's lock.
	mu    sync.Mutex
	bytes []byte
	err   tcpip.Error // err follows the bytes. gVisor reports a reset only once.
}

// fullBuffer returns the size that the receive buffer has while no bytes are collapsed. The caller holds mu.
func (a *account) fullBuffer() int64 { return min(a.wanted, a.budget.ReceiveBuffer()) }

// buffer returns the size of the receive buffer that leaves room for the collapsed bytes. The caller holds mu.
func (a *account) buffer() int64 { return max(a.fullBuffer()-bufferPerWindow*a.collapsedSize, 0) }

// chargeInput sets the charge for the collapsed bytes and for so many in gVisor. Either may take twice its size.
// The caller holds mu.
func (a *account) chargeInput(used int64) { a.charge(&a.in, 2*(used+a.collapsedSize)-budget.FloorIn) }

// startCollapse collapses the segments in the background, unless the collapsed bytes exceed the whole window. The last
// segments must leave too, or gVisor would drop the window probes that have a byte of payload. The caller holds mu.
func (a *account) startCollapse() {
	hasRoom := a.collapsedSize <= a.fullBuffer()/bufferPerWindow+a.table.mtu
	if hasRoom && !a.isCollapsing {
		a.isCollapsing = true
		go a.collapse()
	}
}

func (a *account) collapse() {
	c := &a.collapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	defer a.endCollapse()
	queued, _ := a.ep.GetSockOptInt(tcpip.ReceiveQueueSizeOption) // It fails only for a listener.
	areSmall := queued > 0 && bufferPerWindow*queued < int(a.queues.received.Load())
	isWorthwhile := areSmall || len(c.bytes) > 0 // The shrunken buffer may not hold even a large one.
	if !isWorthwhile || c.err != nil {
		return
	}
	if queued > 0 {
		a.shrinkBuffer(int64(queued))
		b := make([]byte, queued)
		w := tcpip.SliceWriter(b)
		res, err := a.ep.Read(&w, tcpip.ReadOptions{})
		c.bytes = append(c.bytes, b[:res.Count]...)
		c.err = err
	}
	a.fitBuffer()
}

func (a *account) endCollapse() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isCollapsing = false
}

// shrinkBuffer makes room for bytes that are about to be collapsed. Their read would otherwise widen the window.
func (a *account) shrinkBuffer(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.collapsedSize += bytes
	a.ep.SocketOptions().SetReceiveBufferSize(a.buffer(), false)
}

// fitBuffer follows a collapse. Segments that wait for a missing one have stayed, and that one must still be accepted.
func (a *account) fitBuffer() {
	a.mu.Lock()
	defer a.mu.Unlock()
	used := int64(a.queues.received.Load())
	a.ep.SocketOptions().SetReceiveBufferSize(max(a.buffer(), used), false)
	a.chargeInput(used)
}

// read reads the collapsed bytes, and then from the endpoint.
func (a *account) read(b []byte) (int, tcpip.Error) {
	c := &a.collapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.bytes) > 0 {
		n := copy(b, c.bytes)
		c.bytes = c.bytes[n:]
		if len(c.bytes) == 0 {
			c.bytes = nil
			a.restoreBuffer()
		}
		return n, nil
	}
	if c.err != nil {
		return 0, c.err
	}
	w := tcpip.SliceWriter(b)
	res, err := a.ep.Read(&w, tcpip.ReadOptions{})
	if err == nil {
		a.tuneBuffer(res.Count)
		a.consumed()
	}
	return res.Count, err
}

// hasUnread reports whether read would return bytes. The memory in use cannot tell, because it also counts the
// segments that wait for a missing one, and those that Stack.Input has yet to release.
func (a *account) hasUnread() bool {
	c := &a.collapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	queued, _ := a.ep.GetSockOptInt(tcpip.ReceiveQueueSizeOption) // It fails only for a listener.
	return len(c.bytes) > 0 || queued > 0
}

// restoreBuffer opens the window again, because the collapsed bytes have been read.
func (a *account) restoreBuffer() {
	options := a.ep.SocketOptions()
	a.mu.Lock()
	size := max(a.fullBuffer(), options.GetReceiveBufferSize())
	a.mu.Unlock()
	options.SetReceiveBufferSize(size, true) // This tells the sender, but also turns the auto-tuning off.
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	a.ep.RcvAutoParams.Disabled = false
	a.mu.Lock()
	defer a.mu.Unlock()
	a.collapsedSize = 0
	a.chargeInput(int64(a.queues.received.Load()))
}

// stopReading drops the collapsed bytes, and reports whether there were any.
func (a *account) stopReading() (wereUnread bool) {
	c := &a.collapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	wereUnread = len(c.bytes) > 0
	c.bytes = nil
	c.err = new(tcpip.ErrConnectionAborted)
	return wereUnread
}
