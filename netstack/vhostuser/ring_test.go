//go:build linux

package vhostuser

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/link"
	"sheaf/netstack/vhostuser/vhosttest"
	"sheaf/netstack/virtio"
	"sheaf/netstack/virtio/virtiotest"
)

// must fails the test on an error.
func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// base stops a ring with GET_VRING_BASE and returns its index.
func base(t *testing.T, f *vhosttest.FrontEnd, ring uint32) uint32 {
	t.Helper()
	reply, err := f.Call(vhosttest.GetVringBase, 0, vhosttest.State(ring, 0))
	if err != nil || len(reply) != stateLen || binary.LittleEndian.Uint32(reply) != ring {
		t.Fatalf("base of ring %d: %x, %v", ring, reply, err)
	}
	return binary.LittleEndian.Uint32(reply[4:])
}

// GET_VRING_BASE stops the device and returns the index at which the rings later resume.
func TestStopAndResume(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	for range 3 {
		r.exchange(g)
	}
	f := g.FrontEnd()
	if b := base(t, f, vhosttest.Receive); b != 3 {
		t.Errorf("ring 0 stopped at %d, want 3", b)
	}
	if s := r.nic.Status(); s.Up || s.Fault != "" {
		t.Errorf("with a ring stopped: %+v", s)
	}
	must(t, g.Send(frame(60, 9)), r.nic.Write([][]byte{frame(60, 8)}))
	r.nothing()
	if s := r.nic.Status(); s.Dropped != 1 {
		t.Errorf("stopped: %+v", s)
	}
	if b := base(t, f, vhosttest.Transmit); b != 3 {
		t.Errorf("ring 1 stopped at %d, want 3", b)
	}
	must(t, g.Plug())
	r.expect(frame(60, 9)) // This frame arrives without a new kick.
	r.exchange(g)
	// The rings carry frames a moment before the link is reported as up.
	if s := r.until("up again", func(s link.Status) bool { return s.Up }); s.Connects != 2 {
		t.Errorf("status %+v", s)
	}
}

// After a guest reboot, the rings restart on the same connection.
func TestReboot(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	for i := range 10 {
		r.exchange(g)
		must(t, g.Reboot())
		r.until("up again", func(s link.Status) bool { return s.Up && s.Connects == uint64(i+2) })
	}
	r.exchange(g)
}

// RESET_OWNER stops all rings, which Cloud Hypervisor relies on.
func TestResetOwner(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	r.exchange(g)
	must(t, g.FrontEnd().Acknowledged(vhosttest.ResetOwner, nil))
	if s := r.nic.Status(); s.Up {
		t.Errorf("status %+v", s)
	}
	must(t, g.Send(frame(60, 9)))
	r.nothing()
	must(t, g.Plug())
	r.expect(frame(60, 9))
}

// A disabled ring discards what the guest sends, and delivers nothing to the guest.
func TestDisabled(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	r.exchange(g)
	f := g.FrontEnd()
	enable := func(ring, on uint32) {
		t.Helper()
		must(t, f.Acknowledged(vhosttest.SetVringEnable, vhosttest.State(ring, on)))
	}
	enable(vhosttest.Transmit, 0)
	r.until("down", func(s link.Status) bool { return !s.Up })
	for i := range 3 * ringSizeOf(g) { // This completes only if the ring is being drained.
		within(t, "Send", func() { must(t, g.Send(frame(60, i))) })
	}
	r.nothing()
	enable(vhosttest.Transmit, 1)
	r.until("up", func(s link.Status) bool { return s.Up })
	r.exchange(g)

	enable(vhosttest.Receive, 0)
	before := r.nic.Status()
	within(t, "Write", func() { must(t, r.nic.Write([][]byte{frame(60, 1), frame(60, 2)})) })
	if s := r.nic.Status(); s.Dropped != before.Dropped+2 || s.Sent != before.Sent {
		t.Errorf("status %+v, before %+v", s, before)
	}
	enable(vhosttest.Receive, 1)
	r.exchange(g)
}

func ringSizeOf(g *vhosttest.Guest) int { return g.Driver(vhosttest.Transmit).Config.Size }

// A Write that waits for room returns when its ring is disabled.
func TestDisabledWakes(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	frames := make([][]byte, 2*ringSizeOf(g))
	for i := range frames {
		frames[i] = frame(60, i)
	}
	done := make(chan error)
	go func() { done <- r.nic.Write(frames) }()
	r.until("a full ring", func(s link.Status) bool { return s.Sent == uint64(ringSizeOf(g)) })
	must(t, g.FrontEnd().Acknowledged(vhosttest.SetVringEnable, vhosttest.State(vhosttest.Receive, 0)))
	within(t, "Write", func() { must(t, <-done) })
	if s := r.nic.Status(); s.Dropped != uint64(ringSizeOf(g)) {
		t.Errorf("status %+v", s)
	}
}

// Wait returns if the ring was disabled after the last Do, because its caller has not yet seen ErrDisabled.
func TestDisabledBeforeWait(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	ring, _, err := r.nic.ring(receiveQueue, false)
	must(t, err)
	idle := func(*virtio.Queue) error { return nil }
	must(t, ring.Do(idle))
	must(t, g.FrontEnd().Acknowledged(vhosttest.SetVringEnable, vhosttest.State(vhosttest.Receive, 0)))
	within(t, "Wait", func() { err = ring.Wait() })
	must(t, err)
	if err := ring.Do(idle); !errors.Is(err, ErrDisabled) {
		t.Errorf("Do returns %v, want %v", err, ErrDisabled)
	}
}

// Running rings switch to a new memory table.
func TestMemoryMoves(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	table, fds := vhosttest.TableOf(g.Memory)
	for range 20 {
		r.exchange(g)
		must(t, g.FrontEnd().Acknowledged(vhosttest.SetMemTable, table, fds...))
	}
	r.exchange(g)
	if s := r.nic.Status(); s.Connects != 1 {
		t.Errorf("status %+v", s)
	}
	if n := count(t).mappings; n != 2*len(fds) { // the guest's and the back end's
		t.Errorf("%d mappings", n)
	}
}

// A new memory table is rejected if it does not contain the running rings.
func TestMemoryWithoutRings(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{Once: true})
	other := vhosttest.Table(vhosttest.Region{Size: 1 << 16})
	must(t, g.FrontEnd().Send(vhosttest.SetMemTable, other, memfd(t, 1<<16)))
	r.fault("SET_MEM_TABLE: running ring 0: ")
	g.Kill()
	r.exchange(r.guest(vhosttest.Options{}))
}

// The size, base and address of a running ring cannot change. Setting the same address again is allowed.
func TestRunningIsFixed(t *testing.T) {
	for name, m := range map[string]struct {
		request uint32
		payload func(*vhosttest.Guest) []byte
		word    string
	}{
		"size": {vhosttest.SetVringNum, func(*vhosttest.Guest) []byte { return vhosttest.State(0, 128) }, "ring 0 is running"},
		"base": {vhosttest.SetVringBase, func(*vhosttest.Guest) []byte { return vhosttest.State(1, 7) }, "ring 1 is running"},
		"address": {vhosttest.SetVringAddr, func(g *vhosttest.Guest) []byte {
			return vhosttest.Address(0, g.Memory, g.Driver(1).Ring)
		}, "ring 0 is running"},
		"features": {vhosttest.SetFeatures, func(*vhosttest.Guest) []byte { return vhosttest.U64(1<<32 | 1<<30) }, "while rings run"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			g := r.guest(vhosttest.Options{Once: true})
			must(t, g.FrontEnd().Acknowledged(vhosttest.SetVringAddr, vhosttest.Address(0, g.Memory, g.Driver(0).Ring)))
			r.exchange(g)
			must(t, g.FrontEnd().Send(m.request, m.payload(g)))
			r.fault(m.word)
		})
	}
}

// Each SET_VRING_CALL signals its eventfd once, and a new eventfd replaces the old one.
func TestEventfdsAreReplaced(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	r.exchange(g)
	f := g.FrontEnd()
	call, err := vhosttest.NewEventfd()
	must(t, err)
	defer call.Close()
	must(t, f.Acknowledged(vhosttest.SetVringCall, vhosttest.U64(vhosttest.Transmit), call.FD()))
	within(t, "the signal", func() { must(t, call.Wait()) })
	must(t, f.Acknowledged(vhosttest.SetVringCall, vhosttest.U64(vhosttest.Transmit|vhosttest.NoFD)))
	must(t, g.Send(frame(60, 1)))
	r.expect(frame(60, 1))
	must(t, f.Acknowledged(vhosttest.SetVringCall, vhosttest.U64(vhosttest.Transmit), g.Call(vhosttest.Transmit).FD()))

	kick, err := vhosttest.NewEventfd()
	must(t, err)
	defer kick.Close()
	must(t, f.Acknowledged(vhosttest.SetVringKick, vhosttest.U64(vhosttest.Transmit), kick.FD()))
	must(t, g.Send(frame(60, 2))) // This kicks the old eventfd.
	kick.Signal()
	r.expect(frame(60, 2))
}

// If a guest corrupts a ring, its rings stop and the error eventfd is signalled. The connection stays open, and a
// reboot recovers.
func TestGuestsFault(t *testing.T) {
	for number, name := range []string{vhosttest.Receive: "receive", vhosttest.Transmit: "transmit"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			g := r.guest(vhosttest.Options{})
			r.exchange(g)
			broken, err := vhosttest.NewEventfd()
			must(t, err)
			defer broken.Close()
			must(t, g.FrontEnd().Acknowledged(vhosttest.SetVringErr, vhosttest.U64(uint64(number)), broken.FD()))
			d := g.Driver(number)
			d.SetAvailIndex(d.AvailIndex() + uint16(ringSizeOf(g)) + 1)
			g.Kick(number).Signal()
			within(t, "Write", func() {
				for r.nic.Status().Up { // The NIC reads the receive ring only when it has frames to deliver.
					must(t, r.nic.Write([][]byte{frame(60, 1)}))
				}
			})
			r.fault("the guest: ring ", virtio.ErrIndex.Error())
			within(t, "the error's signal", func() { must(t, broken.Wait()) })
			for len(r.frames) > 0 {
				<-r.frames
			}
			must(t, g.Reboot())
			r.until("up again", func(s link.Status) bool { return s.Up && s.Fault == "" })
			r.exchange(g)
		})
	}
}

// A driver that predates virtio 1.0 is rejected, and the status says why.
func TestLegacyDriver(t *testing.T) {
	r := newRig(t)
	g, err := vhosttest.Start(r.path, vhosttest.Options{Without: virtio.FeatureVersion1})
	must(t, err)
	defer g.Kill()
	r.fault("the guest: its driver predates virtio 1.0")
}

// An invalid ring address is reported as the guest's error.
func TestRingAddress(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	f := g.FrontEnd()
	base(t, f, 0)
	address := vhosttest.Address(0, g.Memory, g.Driver(0).Ring)
	binary.LittleEndian.PutUint64(address[8:], 8) // the address of the descriptor table
	must(t, f.Send(vhosttest.SetVringAddr, address), f.Send(vhosttest.SetVringKick, vhosttest.U64(0), g.Kick(0).FD()))
	r.fault("the guest: ring 0: ", virtio.ErrAddress.Error())
	base(t, f, 0)
	must(t, g.Reboot())
	r.until("up", func(s link.Status) bool { return s.Up })
	r.exchange(g)
}

// If the front end truncates the memory of running rings, the port reports a fault and the process survives the
// SIGBUS.
func TestTruncatedMemory(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{Once: true})
	r.exchange(g)
	f := g.FrontEnd()
	base(t, f, 0)
	base(t, f, 1)
	// Copy the guest's memory into files that are not sealed against shrinking.
	table, fds := vhosttest.TableOf(g.Memory)
	for i, region := range g.Memory.Regions() {
		fds[i] = memfd(t, len(region.Data))
		_, err := unix.Pwrite(fds[i], region.Data[:1<<20], 0)
		must(t, err)
	}
	must(t, f.Acknowledged(vhosttest.SetMemTable, table, fds...))
	for i := range fds {
		n := uint64(i)
		must(t, f.Send(vhosttest.SetVringKick, vhosttest.U64(n), g.Kick(i).FD()), f.Acknowledged(vhosttest.SetVringCall, vhosttest.U64(n), g.Call(i).FD()))
	}
	r.until("up", func(s link.Status) bool { return s.Up })
	for _, fd := range fds {
		must(t, unix.Ftruncate(fd, 0))
	}
	g.Kick(vhosttest.Transmit).Signal()
	r.fault("the guest: ring ", "its file was truncated")
	// Starting a ring in truncated memory is also a fault.
	base(t, f, 0)
	base(t, f, 1)
	for i := range fds {
		must(t, f.Send(vhosttest.SetVringKick, vhosttest.U64(uint64(i)), g.Kick(i).FD()))
	}
	_, err := f.Get(vhosttest.GetFeatures)
	must(t, err)
	r.fault("the guest: ring 0: ", "its file was truncated")
	g.Kill()
	r.exchange(r.guest(vhosttest.Options{}))
}

// Panics other than faults in guest memory are not recovered.
func TestOtherPanics(t *testing.T) {
	m, err := virtiotest.NewMemory(4096)
	must(t, err)
	defer m.Close()
	guest := &memory{maps: [][]byte{m.Regions()[0].Data}}
	ring := &Ring{memory: guest, failed: func(error) { t.Error("a fault of the guest") }}
	ring.enabled = true
	defer func() {
		if recover() == nil {
			t.Error("the panic did not go on")
		}
		if !ring.mu.TryLock() {
			t.Error("the ring is locked")
		}
	}()
	ring.Do(func(*virtio.Queue) error { panic("ours") })
}

// A front end cannot hang the gateway by making its call eventfd blocking and filling it.
func TestBlockingCall(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	r.exchange(g)
	fd := g.Call(vhosttest.Receive).FD()
	must(t, unix.SetNonblock(fd, false))
	full := [8]byte{0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	drained := [8]byte{}
	unix.Preadv2(fd, [][]byte{drained[:]}, -1, unix.RWF_NOWAIT)
	_, err := unix.Write(fd, full[:])
	must(t, err)
	d := g.Driver(vhosttest.Receive)
	d.Arm()
	done := make(chan struct{})
	go func() { defer close(done); r.nic.Write([][]byte{frame(60, 1)}) }()
	select {
	case <-done:
		t.Fatal("the eventfd does not block")
	case <-time.After(50 * time.Millisecond):
	}
	within(t, "Close", func() { r.nic.Close() })
	within(t, "Write", func() { <-done })
	must(t, unix.SetNonblock(fd, true))
}

// Cloud Hypervisor sets the call eventfd before the kick. Starting the device must still signal it, in case a
// previous back end completed buffers without an interrupt.
func TestCallBeforeKick(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	r.exchange(g)
	f := g.FrontEnd()
	base(t, f, 0)
	base(t, f, 1)
	call, err := vhosttest.NewEventfd()
	must(t, err)
	defer call.Close()
	for i := range uint64(2) {
		must(t, f.Send(vhosttest.SetVringCall, vhosttest.U64(i), call.FD()), f.Send(vhosttest.SetVringKick, vhosttest.U64(i), g.Kick(int(i)).FD()))
	}
	within(t, "the signal", func() { must(t, call.Wait()) })
}
