//go:build linux

package virtio_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/netstack/virtio"
	"sheaf/netstack/virtio/virtiotest"
)

// These limit the model: the size of a descriptor's slot, the largest frame (which may need several slots), and
// the number of outstanding buffers. The last keeps the test fast, and TestLaps covers full rings.
const (
	modelSlot  = 64
	modelFrame = 300
	modelFill  = 300
)

// In any sequence of calls, data passes between driver and device unchanged and in order, and no other guest
// memory changes. A side that may be waiting is notified, and one that need not be is not.
func TestModel(t *testing.T) {
	for _, size := range []int{1, 2, 4, 8, 256, virtio.MaxSize} {
		t.Run(fmt.Sprint("size ", size), func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				m := newModel(t, size)
				if rapid.Bool().Draw(t, "to the guest") {
					t.Repeat(m.with(map[string]func(*rapid.T){"post": m.post, "fill": m.postAll, "give": m.give, "give all": m.giveAll, "reap": m.reapFrame, "reap all": m.reapFrames}))
				} else {
					t.Repeat(m.with(map[string]func(*rapid.T){"send": m.send, "fill": m.sendAll, "take": m.take, "take all": m.takeAll, "reap": m.reap, "reap all": m.reapAll}))
				}
			})
		})
	}
}

// A model tracks the expected state of a driver and a device.
type model struct {
	memory *virtiotest.Memory
	d      *virtiotest.Driver
	q      *virtio.Queue
	random *rand.Rand
	events bool // FeatureEventIndex
	merge  bool // FeatureMergeable
	before snapshot

	// These list the buffers, oldest first. A device-writable buffer is represented by zeros of its capacity.
	hidden [][]byte // added, but not yet visible to the device
	shown  [][]byte // visible to the device, but not yet completed
	done   [][]byte // completed, but not yet published
	used   int      // published and not reaped
	given  []frame  // the frames in done
	frames []frame  // published and not reaped

	interrupted    bool // the device has published something
	dry            int  // len(shown) when the device last ran out of buffers, or -1
	device, driver sleeper
}

// A frame is a frame for the guest, with the number of buffers that it occupies.
type frame struct {
	bytes   []byte
	buffers int
}

// A sleeper models whether one side of the ring expects a notification from the other.
type sleeper struct {
	asleep   bool // it is waiting, and the other side has made no progress since
	disarmed bool // it has turned notifications off (only without FeatureEventIndex)
	armed    bool // it has requested a notification, and no buffer has passed since
	known    bool // it has made a request at some time; zeroed memory does not count
	passed   int  // the number of buffers since its last request
}

func (s *sleeper) arm(more bool) { *s = sleeper{asleep: !more, armed: true, known: true} }

func (s *sleeper) disarm() { s.asleep, s.disarmed = false, true }

// progress checks that the other side, having advanced by n buffers, notified exactly when it should. An old event
// index matches again after 65,536 buffers.
func (s *sleeper) progress(t *rapid.T, n int, events, notified bool) {
	s.passed += n
	switch {
	case s.asleep && !notified:
		t.Fatal("a wakeup is lost")
	case s.known && events && notified && !s.armed && s.passed < 65536:
		t.Fatal("notified twice")
	case s.known && !events && notified && s.disarmed:
		t.Fatal("notified though disarmed")
	}
	s.asleep, s.armed = false, false
}

func newModel(t *rapid.T, size int) *model {
	features := uint64(virtio.FeatureVersion1)
	for _, bit := range []uint64{virtio.FeatureEventIndex, virtio.FeatureIndirect, virtio.FeatureMergeable} {
		if rapid.Bool().Draw(t, fmt.Sprintf("feature %#x", bit)) {
			features |= bit
		}
	}
	pages := func(n int) int { return (n/page + 1) * page }
	memory, err := virtiotest.NewMemory(pages(26*size+64), pages(0), pages(size*(modelSlot+virtiotest.MaxParts*virtiotest.DescLen)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { memory.Close() })
	// An available ring needs only 2-byte alignment, although its fields are loaded as 32-bit words.
	ring, err := virtiotest.NewRing(memory, size, features)
	if err != nil {
		t.Fatal(err)
	}
	ring.Config.Avail += uint64(rapid.SampledFrom([]int{0, 2}).Draw(t, "skew"))
	ring.Config.Used += 4
	if _, err := memory.Alloc(8, 1); err != nil {
		t.Fatal(err)
	}
	d, err := ring.NewDriver(modelSlot)
	if err != nil {
		t.Fatal(err)
	}
	d.StartAt(rapid.SampledFrom([]uint16{0, 65535, 65530, 32767, 65280}).Draw(t, "start"))
	device, err := memory.Device()
	if err != nil {
		t.Fatal(err)
	}
	q, err := virtio.NewQueue(device, d.Config)
	if err != nil {
		t.Fatal(err)
	}
	m := &model{memory: memory, d: d, q: q, dry: -1, random: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "bytes"), 0))}
	m.events, m.merge = features&virtio.FeatureEventIndex != 0, features&virtio.FeatureMergeable != 0
	q.Disarm() // The device must call Arm before it may wait.
	return m
}

// with adds the actions that are common to both directions.
func (m *model) with(actions map[string]func(*rapid.T)) map[string]func(*rapid.T) {
	maps.Copy(actions, map[string]func(*rapid.T){
		"kick": m.kick, "publish": m.publish,
		"device waits": m.deviceWaits, "driver waits": m.driverWaits,
		"device works": func(*rapid.T) { m.q.Disarm(); m.device.disarm() },
		"driver works": func(*rapid.T) { m.d.Disarm(); m.driver.disarm() },
		"restart":      m.restart,
	})
	return actions
}

func (m *model) kick(t *rapid.T) {
	notified := m.d.Kick()
	if len(m.hidden) == 0 {
		if notified {
			t.Fatal("a kick for nothing")
		}
		return
	}
	n := len(m.hidden)
	m.shown, m.hidden = append(m.shown, m.hidden...), nil
	m.device.progress(t, n, m.events, notified)
}

func (m *model) publish(t *rapid.T) {
	m.watch()
	notified := m.q.Publish()
	m.confined(t, nil)
	n := len(m.done)
	if n > 0 && !m.interrupted { // The first interrupt is sent even if the driver did not ask for it.
		m.interrupted, m.driver.known = true, false
	}
	if n == 0 {
		if notified {
			t.Fatal("an interrupt for nothing")
		}
		return
	}
	m.used, m.done = m.used+n, nil
	m.frames, m.given = append(m.frames, m.given...), nil
	m.driver.progress(t, n, m.events, notified)
}

func (m *model) deviceWaits(t *rapid.T) {
	m.watch()
	more := m.q.Arm()
	m.confined(t, nil)
	if more != (m.dry != len(m.shown)) {
		t.Fatalf("there is more: %v; %d shown, %d at the last look", more, len(m.shown), m.dry)
	}
	m.device.arm(more)
}

func (m *model) driverWaits(t *rapid.T) {
	more := m.d.Arm()
	if more != (m.used > 0) {
		t.Fatal("the driver waits though there is something")
	}
	m.driver.arm(more)
}

// restart simulates a device that crashes before publishing its completed buffers. The new device completes them
// again.
func (m *model) restart(t *rapid.T) {
	device, err := m.memory.Device()
	if err != nil {
		t.Fatal(err)
	}
	if m.q, err = virtio.NewQueue(device, m.d.Config); err != nil {
		t.Fatal(err)
	}
	m.shown, m.done, m.given, m.dry = append(m.done, m.shown...), nil, nil, -1
	m.q.Disarm()
	m.device = sleeper{disarmed: true}
	m.interrupted = false
}

// watch takes a snapshot of memory before a device call. confined then checks that the device wrote only to the
// used ring and the given segments. Both skip large rings, for speed.
func (m *model) watch() {
	if m.d.Config.Size <= 8 {
		m.before.take(m.d.Ring)
	}
}

func (m *model) confined(t *rapid.T, segments []segment) {
	if m.d.Config.Size > 8 {
		return
	}
	if addr, ok := m.before.strayed(segments); ok {
		t.Fatalf("the device wrote at %#x", addr)
	}
}
