//go:build linux

package vhostuser

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/netstack/link"
	"sheaf/netstack/vhostuser/vhosttest"
	"sheaf/netstack/virtio"
)

func TestNICConfig(t *testing.T) {
	noLeaks(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	must(t, os.WriteFile(file, nil, 0o600))
	for name, c := range map[string]struct {
		config NICConfig
		word   string
	}{
		"a group's address":    {NICConfig{MAC: net.HardwareAddr{1, 0, 0x5e, 0, 0, 1}}, "not a unicast"},
		"EUI-64":               {NICConfig{MAC: make(net.HardwareAddr, 8)}, "not a unicast"},
		"the least MTU less 1": {NICConfig{MTU: 67}, "MTU 67"},
		"the least MTU":        {NICConfig{MTU: 68}, ""},
		"the greatest MTU":     {NICConfig{MTU: link.MaxMTU}, ""},
		"more than that":       {NICConfig{MTU: link.MaxMTU + 1}, "MTU 65522"},
		"less than none":       {NICConfig{MTU: -1}, "MTU -1"},
		"a file in the way":    {NICConfig{Path: file}, link.ErrOccupied.Error()},
		"no path":              {NICConfig{Path: strings.Repeat("x", 200)}, link.ErrPath.Error()},
	} {
		if c.config.Path == "" {
			c.config.Path = filepath.Join(dir, "s")
		}
		n, err := OpenNIC(c.config)
		if c.word == "" && err == nil {
			n.Close()
			continue
		}
		if err == nil || c.word == "" || !strings.Contains(err.Error(), c.word) {
			t.Errorf("%s: %v, want %q", name, err, c.word)
		}
	}
}

// Packets that request an offload are dropped as invalid, because no offload was offered.
func TestOffloadsAreInvalid(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	d := g.Driver(vhosttest.Transmit)
	send := func(at int, v byte) {
		header := make([]byte, virtio.NetHeaderLen)
		header[at] = v
		d.Send(header, frame(60, int(v)))
	}
	send(headerFlags, flagNeedsPartial)
	send(headerGSO, 1)   // VIRTIO_NET_HDR_GSO_TCPV4
	send(headerFlags, 2) // VIRTIO_NET_HDR_F_DATA_VALID, which requests no offload
	d.Kick()
	g.Kick(vhosttest.Transmit).Signal()
	r.expect(frame(60, 2))
	if s := r.nic.Status(); s.Invalid != 2 || s.Received != 1 || !s.Up {
		t.Errorf("status %+v", s)
	}
}

// After a full batch of invalid frames, Read continues without waiting for another kick.
func TestManyInvalid(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{})
	d := g.Driver(vhosttest.Transmit)
	for range 3 * batchSize {
		d.Send(make([]byte, virtio.NetHeaderLen+link.MinFrame-1))
	}
	d.Send(make([]byte, virtio.NetHeaderLen), frame(60, 3))
	d.Kick()
	g.Kick(vhosttest.Transmit).Signal()
	r.expect(frame(60, 3))
	if s := r.nic.Status(); s.Invalid != 3*batchSize || s.Received != 1 {
		t.Errorf("status %+v", s)
	}
}

// Without mergeable buffers, frames that fit one buffer are delivered with num_buffers set, and larger ones are
// dropped.
func TestWithoutMerging(t *testing.T) {
	r := newRig(t)
	g := r.guest(vhosttest.Options{Without: virtio.FeatureMergeable})
	const size = 128
	base(t, g.FrontEnd(), 0)
	base(t, g.FrontEnd(), 1)
	must(t, g.Reset(size))
	d := g.Driver(vhosttest.Receive)
	r.until("up", func(s link.Status) bool { return s.Up })
	fits, not := frame(size-virtio.NetHeaderLen, 1), frame(size-virtio.NetHeaderLen+1, 2)
	must(t, r.nic.Write([][]byte{not, fits, not}))
	p, ok, err := d.Reap()
	if err != nil || !ok || len(p) != size || p[headerBuffers] != 1 || string(p[virtio.NetHeaderLen:]) != string(fits) {
		t.Errorf("Reap = %x, %v, %v, want only the frame that fits, in one buffer", p, ok, err)
	}
	if s := r.nic.Status(); s.Dropped != 2 || s.Sent != 1 {
		t.Errorf("status %+v", s)
	}
}

// A NIC that dials keeps trying until the hypervisor appears.
func TestDialLater(t *testing.T) {
	noLeaks(t)
	path := filepath.Join(t.TempDir(), "s")
	n, err := OpenNIC(NICConfig{Path: path, Dial: true})
	must(t, err)
	defer n.Close()
	time.Sleep(300 * time.Millisecond) // Let several attempts fail.
	g, err := vhosttest.Start(path, vhosttest.Options{Listen: true})
	must(t, err)
	defer g.Kill()
	bufs, sizes := buffers()
	must(t, g.Send(frame(60, 1)))
	if k, err := n.Read(bufs, sizes); k != 1 || err != nil {
		t.Errorf("Read: %d, %v", k, err)
	}
}

// An invalid socket path is rejected even if the hypervisor is to create the socket.
func TestDialPath(t *testing.T) {
	if n, err := OpenNIC(NICConfig{Path: strings.Repeat("x", 200), Dial: true}); err == nil {
		n.Close()
		t.Error("a path of 200 bytes has no error")
	} else if !errors.Is(err, link.ErrPath) {
		t.Error(err)
	}
}
