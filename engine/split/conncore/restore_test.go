package conncore

import (
	"bytes"
	"io"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/carryover"
	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/parsers/parsertest"
)

const ampleMemory = 1 << 30

func newBudget(limit int64) *stream.Budget {
	b := new(stream.Budget)
	b.SetLimit(limit)
	return b
}

func (w *world) hasEpoch() bool { return w.gateways[0].saved == nil && w.gateways[1].saved == nil }

// continued returns the hosts at one end whose connections its next process continues.
func (w *world) continued(side keepalive.Host) []*scriptedHost {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *scriptedHost) bool { return h.side != side || !h.CanSave() })
}

// save ends a gateway's process and the epoch. The frames on the link are lost.
func (w *world) save(side keepalive.Host) {
	var conns []*Conn
	for _, h := range w.continued(side) {
		h.Pause()
		conns = append(conns, h.Conn)
	}
	g := &w.gateways[side]
	handover, err := carryover.Pack(&carryover.State{Peers: []carryover.Peer{{Link: g.Save(w.now, conns)}}}, time.Time{})
	if err != nil {
		w.t.Fatal(err)
	}
	g.saved = handover.State
}

// savedLink decodes the state of a gateway that is between two processes.
func (w *world) savedLink(side keepalive.Host) *carryover.Link {
	state, err := carryover.Unpack(&carryover.Handover{State: w.gateways[side].saved}, time.Time{})
	if err != nil {
		w.t.Fatal(err)
	}
	return &state.Peers[0].Link
}

func (w *world) restore(side keepalive.Host) {
	if err := w.restoreFrom(side, w.savedLink(side), ampleMemory); err != nil {
		w.t.Fatalf("Restore = %v, want no error", err)
	}
}

// restoreFrom begins a gateway's next process, and a new epoch if the peer is there.
func (w *world) restoreFrom(side keepalive.Host, saved *carryover.Link, memory int64) error {
	hosts := w.continued(side)
	g := &w.gateways[side]
	*g = gateway{Settings: g.Settings, budget: newBudget(memory)}
	g.Session = stream.NewSession(g.budget, 0)
	conns, err := g.Restore(w.now, saved, func(i int) { hosts[i].deadline = w.now })
	if err != nil {
		return err
	}

	w.hosts = slices.DeleteFunc(w.hosts, func(h *scriptedHost) bool { return h.side == side })
	for i, c := range conns {
		if c == nil {
			continue
		}
		h := hosts[i]
		h.Conn = c
		h.deadline = w.now
		w.hosts = append(w.hosts, h)
		if h.hasEOF {
			if n, err := c.Read(w.now, make([]byte, 100)); err != io.EOF && !w.isDamaged {
				w.t.Errorf("%s: Read after the restart = %d, %v, want io.EOF again", h.name, n, err)
			}
		}
	}
	if w.hasEpoch() {
		w.beginEpoch()
	}
	return nil
}

func (w *world) beginEpoch() {
	for i := range w.gateways {
		g := &w.gateways[i]
		g.written, g.decoded = 0, 0
		g.owesAnswer = false
		g.arriving = nil
		g.Session.Resume(w.now)
	}
	for _, h := range w.hosts {
		h.Revive()
		h.deadline = w.now
	}
}

func TestConnectionWithoutRoomIsResetAfterItsBytes(t *testing.T) {
	w := newWorld(t, 0)
	w.writeAll("client", packets["BYTES"])
	w.writeAll("client2", packets["BYTES"])
	w.runUntil(start + time.Second)
	w.log = nil

	w.writeAll("client2", packets["HELLO"])
	w.save(keepalive.Client)
	if err := w.restoreFrom(keepalive.Client, w.savedLink(keepalive.Client), stream.Cost); err != nil {
		t.Fatal(err)
	}
	w.runUntil(start + time.Minute)

	if want := []string{"1.1s broker2 gets HELLO", "1.35s broker2 gets RESET"}; !slices.Equal(w.log, want) {
		t.Errorf("the hosts got %q, want %q", w.log, want)
	}
	if g := &w.gateways[keepalive.Client]; g.Session.Len() != 1 || g.budget.Used() != stream.Cost {
		t.Errorf("%d streams have reserved %d bytes, want one with %d", g.Session.Len(), g.budget.Used(), stream.Cost)
	}
}

func TestStreamThatWaitsForItsServerIsRefused(t *testing.T) {
	w := newWorld(t, 0)
	site, hub := w.gateways[keepalive.Client].Session, w.gateways[keepalive.Broker].Session
	client := w.host("client")
	var syn stream.Segment
	syn.Parse(site.Next(nil, w.now, 1, false))
	s, _ := hub.Receive(w.now, &syn, true)
	if broker := w.addHost("broker", s, keepalive.Broker); broker.CanSave() {
		t.Fatal("CanSave = true while the server has not accepted, want false")
	}

	w.act("broker", []string{"restarts"})
	w.runUntil(start + time.Second)
	if got := client.stream.Outcome(); got != stream.TimedOut {
		t.Errorf("outcome = %v, want TimedOut", got)
	}
}

func TestParkedStreamKeepsItsBytesForTheNextProcess(t *testing.T) {
	w := newWorld(t, 0)
	site, hub := &w.gateways[keepalive.Client], &w.gateways[keepalive.Broker]
	w.writeAll("client", packets["BYTES"])
	for b := site.Session.Next(nil, w.now, 1, false); b != nil; b = site.Session.Next(nil, w.now, 1, false) {
		var segment stream.Segment
		segment.Parse(b)
		if s, _ := hub.Session.Receive(w.now, &segment, true); s != nil {
			hub.Parked = append(hub.Parked, s)
		}
	}

	w.save(keepalive.Broker)
	w.restore(keepalive.Broker)
	if len(hub.Parked) != 1 || hub.budget.Used() != stream.Cost {
		t.Fatalf("%d streams are parked with %d bytes reserved, want one with %d", len(hub.Parked), hub.budget.Used(), stream.Cost)
	}
	if b, err := hub.Parked[0].Peek(); string(b) != packets["BYTES"] || err != nil || hub.Parked[0].Outcome() != stream.Pending {
		t.Errorf("the stream has %q, %v and the outcome %v, want the client's bytes and no outcome", b, err, hub.Parked[0].Outcome())
	}
}

// The driver may get to the predecessor's bytes later than to the successor's.
func TestSuccessorWaitsForTheBytesThatTheDriverKeeps(t *testing.T) {
	w := newWorld(t, 0)
	w.writeAll("client", packets["CONNECT"])
	w.runUntil(start + time.Second)
	w.act("client", []string{"restarts"})

	successor := w.host("client2")
	_, _ = successor.Write(w.now, []byte(packets["CONNECT"]))
	w.runUntil(start + 2*time.Second)
	if _, err := successor.Write(w.now, nil); err != ErrWouldBlock {
		t.Errorf("the successor's Write before that of its predecessor = %v, want ErrWouldBlock", err)
	}

	w.writeAll("client", "")
	w.runUntil(start + 3*time.Second)
	if _, err := successor.Write(w.now, nil); err != nil {
		t.Errorf("the successor's Write after that of its predecessor = %v, want no error", err)
	}
}

func TestTrustInAServerOutlastsARestart(t *testing.T) {
	w := newWorld(t, 0)
	w.writeAll("client", packets["CONNECT"])
	w.runUntil(start + delay)
	w.writeAll("broker", packets["CONNACK"])
	w.runUntil(start + time.Second)
	w.act("client", []string{"restarts"})

	if !w.gateways[keepalive.Client].Servers.Trusts(w.now, netip.MustParseAddrPort("10.2.0.10:1883"), time.Second) {
		t.Error("the server is not trusted after the restart, want it trusted")
	}
}

// Bytes that are on their way must be saved. Once they have been passed on, the state must not have their password.
func TestStateHasNoPassword(t *testing.T) {
	const secret = "Zq7Xw2Vk9Jm4Hb6Gd8Fc"
	for _, sample := range parsertest.LoginSamples(secret) {
		isPassword := !slices.Contains([]string{"MQTT token as user", "MQTT query in user", "MQTT property"}, sample.Name)
		for cut := 1; cut <= len(sample.Login); cut++ {
			if !isPassword && cut < len(sample.Login) {
				continue // The start of a CONNECT is kept for its client identifier.
			}
			w := newWorld(t, 0)
			w.serverPort = sample.Port
			w.onRead = func(*scriptedHost, []byte) {}
			w.writeAll("client", sample.Greeting)
			w.writeAll("client", sample.Login[:cut])
			w.runUntil(start + time.Second)

			for side := range keepalive.Host(2) {
				w.save(side)
				for _, field := range fieldsOf(w.savedLink(side)) {
					b, _ := field.value.Interface().([]byte)
					if bytes.Contains(b, []byte(secret[:4])) || bytes.Contains(b, []byte(secret[len(secret)-4:])) {
						t.Fatalf("%s, after %d bytes: %s = %q, want no part of the secret", sample.Name, cut, field.path, b)
					}
				}
			}
		}
	}
}

// A field is a number, a flag, a slice or a pointer in a state.
type field struct {
	path  string
	value reflect.Value
}

func fieldsOf(saved *carryover.Link) []field {
	return appendFields(nil, "", reflect.ValueOf(saved).Elem())
}

func appendFields(dst []field, path string, v reflect.Value) []field {
	switch kind := v.Kind(); {
	case kind == reflect.Struct && v.Type() != reflect.TypeFor[netip.AddrPort]():
		for f, value := range v.Fields() {
			dst = appendFields(dst, path+"."+f.Name, value)
		}
		return dst
	case kind == reflect.Pointer && !v.IsNil():
		dst = appendFields(dst, path, v.Elem())
	case kind == reflect.Array, kind == reflect.Slice && v.Type() != reflect.TypeFor[[]byte]():
		for i := range v.Len() {
			dst = appendFields(dst, path, v.Index(i))
		}
	}
	return append(dst, field{path, v})
}

// damage changes a field in one of the ways that the number selects.
func (f field) damage(how uint8) {
	numbers := []int64{0, -1, 1, 2, 5, 200, 1 << 20, 1 << 58, math.MaxInt64, math.MinInt64}
	number := numbers[int(how)%len(numbers)]
	isRelative := how >= 128
	switch v := f.value; {
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt() && isRelative:
		v.SetInt(v.Int() + number)
	case v.CanInt():
		v.SetInt(number)
	case v.CanUint():
		v.SetUint(uint64(number))
	case v.CanFloat():
		v.SetFloat(float64(number))
	case v.Kind() == reflect.String:
		names := []string{"", "websocket", "amqp", "amqp10", "stomp", "mqtt", "nats", "mqtt-ws", "coap", "other"}
		v.SetString(names[int(how)%len(names)])
	case v.Type() == reflect.TypeFor[[]byte]() && how%4 != 0:
		v.SetBytes(append(v.Bytes(), bytes.Repeat([]byte{how}, 1<<(how%9))...))
	case v.Kind() == reflect.Slice && how%2 == 1:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	case v.Type() == reflect.TypeFor[netip.AddrPort]() && how%2 == 1:
		v.Set(reflect.ValueOf(netip.MustParseAddrPort("[fd00::1]:1")))
	default:
		v.SetZero()
	}
}

// restoreDamaged stops a generated day early, damages the state of one end, and lets the hosts go on if that is accepted.
// Each three bytes of damage select a field and a change.
func restoreDamaged(t *testing.T, seed uint64, damage []byte) {
	random := rand.New(rand.NewPCG(seed, 2))
	d := newDay(t, seed)
	d.runUntil(time.Duration(random.Int64N(int64(d.plan.closeAt + time.Second))))
	d.isDamaged = true
	side := keepalive.Host(random.IntN(2))
	d.stop(side)

	saved := d.savedLink(side)
	fields := fieldsOf(saved)
	for change := range slices.Chunk(damage[:len(damage)/3*3], 3) {
		fields[(int(change[0])<<8|int(change[1]))%len(fields)].damage(change[2])
	}
	if err := d.restoreFrom(side, saved, ampleMemory); err == nil {
		d.runUntil(d.elapsed + 25*time.Second)
		return
	}

	g := &d.gateways[side]
	untouched := Link{Session: stream.NewSession(g.budget, 0)}
	g.Settings = nil
	if !reflect.DeepEqual(&g.Link, &untouched) || g.budget.Used() != 0 {
		t.Errorf("Restore has failed, but has changed the link, or reserved %d bytes", g.budget.Used())
	}
}

func FuzzRestore(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 3))
	for seed := range uint64(100) {
		damage := make([]byte, 3*(1+random.IntN(12)))
		for i := range damage {
			damage[i] = uint8(random.Uint32())
		}
		f.Add(seed, damage)
	}
	f.Add(uint64(1611), []byte{107, 189, 5, 216, 44, 57, 92, 184, 184, 21, 73, 165}) // A client is owed endless answers.
	f.Add(uint64(1167), []byte{0, 200, 74})                                          // A layer without a dialect has a pace.
	f.Fuzz(restoreDamaged)
}
