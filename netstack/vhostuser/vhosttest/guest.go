//go:build linux

package vhosttest

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"sheaf/netstack/link"
	"sheaf/netstack/virtio"
	"sheaf/netstack/virtio/virtiotest"
)

// Queues of a NIC (virtio 1.2 section 5.1.2).
const (
	Receive  = 0
	Transmit = 1
)

// Options configures a Guest. With the zero value, the guest accepts all offered features, as Linux does.
type Options struct {
	Listen  bool   // whether the hypervisor listens at the path, replacing any file there as QEMU does
	Once    bool   // whether the hypervisor gives up, instead of reconnecting, when it loses the back end
	Without uint64 // features that the driver does not accept
	Size    int    // the ring size; the default is QEMU's 256
}

// ringSize is the default ring size of QEMU's NICs.
const ringSize = 256

// mergeSlot is the size of a mergeable receive buffer. Without merging, each buffer holds a frame of maximum size.
const mergeSlot = 2048

// retry is the pause before the hypervisor reconnects. QEMU's reconnect=1 would take a second.
const retry = 5 * time.Millisecond

// A Guest emulates a virtual machine with one NIC, and a hypervisor that reconnects when it loses the back end.
// Only one goroutine at a time may call Send, and one Receive.
type Guest struct {
	Memory *virtiotest.Memory

	options  Options
	features uint64 // the features that the driver accepts
	path     string
	listener *net.UnixListener
	rings    [2]*ring
	done     chan struct{} // closed when runHypervisor returns
	once     sync.Once

	mu       sync.Mutex // guards the fields below
	frontEnd *FrontEnd  // nil while disconnected
	ready    bool       // whether the rings have been set up on this connection
	killed   bool
}

// A ring is the driver of one queue, with its eventfds.
type ring struct {
	mu         sync.Mutex
	driver     *virtiotest.Driver
	kick, call *Eventfd
	dead       bool // set before the guest's memory is unmapped
	header     [virtio.NetHeaderLen]byte
}

// Start starts a guest without waiting for it to connect to the back end.
func Start(path string, o Options) (*Guest, error) {
	if o.Size == 0 {
		o.Size = ringSize
	}
	g := &Guest{
		options:  o,
		features: (virtio.FeaturesOfRings | virtio.FeatureMergeable) &^ o.Without,
		path:     path,
		done:     make(chan struct{}),
	}
	if err := g.boot(); err != nil {
		return nil, errors.Join(err, g.free())
	}
	go g.runHypervisor()
	return g, nil
}

// boot allocates the guest's memory, eventfds and rings, and creates the socket if the hypervisor listens.
func (g *Guest) boot() (err error) {
	slots := g.slots()
	const (
		page = 4096
		// rest is the space for the rings and the indirect descriptor tables.
		rest = 1 << 20
	)
	size := (g.options.Size*(slots[0]+slots[1]) + rest) &^ (page - 1)
	// Use two regions, like a machine with a hole below 4 GiB.
	if g.Memory, err = virtiotest.NewMemory(rest, size); err != nil {
		return err
	}
	for i := range g.rings {
		r := &ring{}
		g.rings[i] = r
		if r.kick, err = NewEventfd(); err != nil {
			return err
		}
		if r.call, err = NewEventfd(); err != nil {
			return err
		}
	}
	if err := g.probe(slots[Receive]); err != nil {
		return err
	}
	if g.options.Listen {
		os.Remove(g.path)
		g.listener, err = net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: g.path})
	}
	return err
}

// slots returns the buffer size of each ring. Unmerged buffers are large enough for a frame that is one byte too
// long.
func (g *Guest) slots() (slots [2]int) {
	const frame = virtio.NetHeaderLen + link.MaxFrame + 1
	slots[Transmit] = frame
	slots[Receive] = frame
	if g.features&virtio.FeatureMergeable != 0 {
		slots[Receive] = mergeSlot
	}
	return slots
}

// probe sets up both rings in zeroed memory, and posts receive buffers of the given size.
func (g *Guest) probe(receive int) (err error) {
	slots := g.slots()
	slots[Receive] = receive
	for i, r := range g.rings {
		if r.driver, err = virtiotest.NewDriver(g.Memory, g.options.Size, slots[i], g.features); err != nil {
			return err
		}
	}
	for g.rings[Receive].driver.Post(slots[Receive]) {
	}
	g.rings[Receive].driver.Kick()
	return nil
}

// Reboot stops the rings and sets them up again on the same connection, as a guest reboot does. It must not run
// concurrently with Send or Receive.
func (g *Guest) Reboot() error {
	f := g.FrontEnd()
	for i := range g.rings {
		if _, err := f.Call(GetVringBase, 0, State(uint32(i), 0)); err != nil {
			return err
		}
	}
	return g.Reset(g.slots()[Receive])
}

// Reset is like Reboot for rings that the caller has already stopped. receive is the size of the new receive
// buffers.
func (g *Guest) Reset(receive int) error {
	g.Memory.Reset()
	return errors.Join(g.probe(receive), g.start(g.FrontEnd()))
}

// Plug restarts stopped rings at their current indexes.
func (g *Guest) Plug() error { return g.start(g.FrontEnd()) }

// FrontEnd returns the connection to the back end, or nil until the rings have been set up on one.
func (g *Guest) FrontEnd() *FrontEnd {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.ready {
		return nil
	}
	return g.frontEnd
}

// Driver returns a ring's driver, so that tests can corrupt the ring. It must not be used concurrently with Send
// or Receive.
func (g *Guest) Driver(number int) *virtiotest.Driver { return g.rings[number].driver }

// Kick and Call return a ring's eventfds.
func (g *Guest) Kick(number int) *Eventfd { return g.rings[number].kick }
func (g *Guest) Call(number int) *Eventfd { return g.rings[number].call }

// free closes the eventfds and unmaps the memory.
func (g *Guest) free() error {
	var errs []error
	for _, r := range g.rings {
		if r == nil {
			continue
		}
		for _, e := range []*Eventfd{r.kick, r.call} {
			if e != nil {
				errs = append(errs, e.Close())
			}
		}
		r.mu.Lock() // Wait for a running Send or Receive, and make later ones fail.
		r.dead = true
		r.mu.Unlock()
	}
	if g.Memory != nil {
		errs = append(errs, g.Memory.Close())
	}
	return errors.Join(errs...)
}

// runHypervisor keeps the guest connected to a back end until Kill.
func (g *Guest) runHypervisor() {
	defer close(g.done)
	for {
		f, err := g.connect()
		if err == nil {
			err = g.setFrontEnd(f)
			if err == nil {
				if g.plug(f) == nil {
					g.plugged()
					<-f.ended
				}
				err = g.setFrontEnd(nil)
			}
			f.Close()
		}
		if errors.Is(err, net.ErrClosed) || g.options.Once {
			return
		}
		time.Sleep(retry)
	}
}

func (g *Guest) connect() (*FrontEnd, error) {
	if g.listener == nil {
		if err := g.setFrontEnd(nil); err != nil {
			return nil, err
		}
		return Dial(g.path)
	}
	c, err := g.listener.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return newFrontEnd(c), nil
}

// setFrontEnd records f so that Kill can close it. It returns net.ErrClosed if Kill has already been called.
func (g *Guest) setFrontEnd(f *FrontEnd) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.frontEnd = f
	g.ready = false
	if g.killed {
		return net.ErrClosed
	}
	return nil
}

func (g *Guest) plugged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ready = true
}

// plug negotiates with a new back end and starts the rings at their current indexes.
func (g *Guest) plug(f *FrontEnd) error {
	if err := f.Negotiate(g.features, ProtocolReplyAck); err != nil {
		return err
	}
	for i, r := range g.rings {
		if err := f.Send(SetVringCall, U64(uint64(i)), r.call.FD()); err != nil {
			return err
		}
	}
	for i := range g.rings {
		if err := f.Acknowledged(SetVringEnable, State(uint32(i), 1)); err != nil {
			return err
		}
	}
	return g.start(f)
}

// start sends the features, memory table and ring settings, as QEMU does once the driver is ready.
func (g *Guest) start(f *FrontEnd) error {
	if err := f.Send(SetFeatures, U64(g.features|FeatureProtocol)); err != nil {
		return err
	}
	table, fds := TableOf(g.Memory)
	if err := f.Acknowledged(SetMemTable, table, fds...); err != nil {
		return err
	}
	for i, r := range g.rings {
		n := uint32(i)
		steps := []error{
			f.Send(SetVringNum, State(n, uint32(g.options.Size))),
			f.Send(SetVringBase, State(n, uint32(r.driver.UsedIndex()))),
			f.Send(SetVringAddr, Address(n, g.Memory, r.driver.Ring)),
			f.Send(SetVringKick, U64(uint64(i)), r.kick.FD()),
			f.Send(SetVringCall, U64(uint64(i)), r.call.FD()),
		}
		if err := errors.Join(steps...); err != nil {
			return err
		}
	}
	return nil
}

// Send implements linktest.Guest.
func (g *Guest) Send(frame []byte) error {
	r := g.rings[Transmit]
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dead {
		return net.ErrClosed
	}
	for !r.driver.Send(r.header[:], frame) {
		done, err := r.reap()
		if err != nil {
			return err
		}
		if !done {
			if err := r.wait(); err != nil {
				return err
			}
		}
	}
	r.publish()
	return nil
}

// reap reclaims the buffers that the device has completed, and reports whether there were any.
func (r *ring) reap() (done bool, err error) {
	for {
		_, ok, err := r.driver.Reap()
		if err != nil || !ok {
			return done, err
		}
		done = true
	}
}

// wait blocks until the device may have completed a buffer.
func (r *ring) wait() error {
	if r.driver.Arm() {
		return nil
	}
	defer r.driver.Disarm()
	return r.call.Wait()
}

// publish makes the new buffers visible to the device, and kicks it if it asked for that.
func (r *ring) publish() {
	if r.driver.Kick() {
		r.kick.Signal()
	}
}

// Receive implements linktest.Guest.
func (g *Guest) Receive(buf []byte) (int, error) {
	r := g.rings[Receive]
	r.mu.Lock()
	defer r.mu.Unlock()
	for !r.dead {
		frame, ok, err := r.driver.ReapFrame()
		if err != nil {
			return 0, err
		}
		if ok {
			n := copy(buf, frame)
			for r.driver.Post(g.slots()[Receive]) {
			}
			r.publish()
			return n, nil
		}
		if err := r.wait(); err != nil {
			return 0, err
		}
	}
	return 0, net.ErrClosed
}

// Kill stops the guest abruptly, as if its hypervisor had received SIGKILL.
func (g *Guest) Kill() {
	g.once.Do(func() {
		g.mu.Lock()
		g.killed = true
		if g.frontEnd != nil {
			g.frontEnd.Close()
		}
		g.mu.Unlock()
		if g.listener != nil {
			g.listener.SetUnlinkOnClose(false) // A killed QEMU leaves its socket file behind.
			g.listener.Close()
		}
		<-g.done
		g.free()
	})
}
