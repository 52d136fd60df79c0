package stream

import (
	"bytes"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"sheaf/engine/split/retained"
	"sheaf/internal/base/carryover"
)

// restart replaces an end's session by that of its next process, which continues the given streams.
func (p *pair) restart(e *end, open []*Stream) []*Stream {
	p.t.Helper()
	saved := e.Save(p.now, open)
	for i := range open {
		saved.Streams[i].Core = new(carryover.Core)
	}

	e.budget = Budget{}
	e.budget.SetLimit(1 << 40)
	e.Session = NewSession(&e.budget, 5*ms)
	streams, err := e.Restore(p.now, &saved)
	if err != nil {
		p.t.Fatalf("Restore = %v, want no error for %+v", err, saved)
	}
	return streams[:len(open)]
}

// A randomRun does arbitrary things to the streams of a pair, and notes all that crosses the link or is read.
type randomRun struct {
	*pair
	random *rand.Rand
	open   [2][]*Stream // open has the site's streams and the hub's.
	trace  []any
}

func (r *randomRun) step(restarts bool) {
	r.now += ms
	r.open[1] = append(r.open[1], r.hub.accepted...)
	r.hub.accepted = nil

	side := r.random.IntN(2)
	e := [...]*end{r.site, r.hub}[side]
	switch choice := r.random.IntN(100); {
	case choice < 4:
		if restarts {
			r.open[side] = r.restart(e, r.open[side])
		}
		r.newEpoch()
	case choice < 10:
		r.openStream()
	case choice < 25:
		// A request to flush ends with its process.
		segments := slices.DeleteFunc(slices.Clone(r.send(e, r.random.IntN(6), false).segments), func(b []byte) bool {
			var g Segment
			return g.Parse(b) && g.IsHeartbeat()
		})
		r.trace = append(r.trace, bytes.Join(segments, nil))
	case choice < 45:
		r.receive(e)
	case len(r.open[side]) > 0:
		r.use(side, r.random.IntN(len(r.open[side])))
	}
}

func (r *randomRun) openStream() {
	s, err := r.site.Ask(r.now, keyOf(uint16(1+r.random.IntN(6))))
	if err != nil {
		return
	}
	if earlier := r.open[0]; len(earlier) > 0 && r.random.IntN(2) == 0 {
		s.Follow(earlier[r.random.IntN(len(earlier))])
	}
	if r.random.IntN(3) == 0 {
		s.AnnounceTLS()
		s.SetClientTLS(r.now, ClientTLS{Protocol: "mqtt"}, prompt)
		s.Post(r.now, []byte("question"), prompt)
	}
	r.open[0] = append(r.open[0], s)
}

func (r *randomRun) use(side, i int) {
	s := r.open[side][i]
	if !s.opener && s.Outcome() == Pending && r.random.IntN(8) > 0 {
		s.Connect(r.now, prompt)
	}

	switch choice := r.random.IntN(30); {
	case choice == 0:
		s.CloseWrite(r.now, prompt)
	case choice == 1:
		s.ResetWrite(r.now, prompt)
	case choice == 2:
		s.Close(r.now, prompt)
		r.open[side] = slices.Delete(r.open[side], i, i+1)
	case choice == 3:
		s.session.DiscardReset(func(key Key) bool { return key == s.key })
	case choice < 7:
		s.SetHint(uint16(r.random.Uint32()))
	case choice < 18:
		r.trace = append(r.trace, s.Write(r.now, make([]byte, r.random.IntN(200)), prompt))
	default:
		text, err := r.read(s)
		question, isAsked := s.Take()
		description, _ := s.ClientTLS()
		r.trace = append(r.trace, text, err, question, description, s.Hint(), s.Outcome(), s.ClientRejected(), s.Complete())
		if isAsked && !s.opener && s.Outcome() == Connected {
			s.Post(r.now, nil, prompt)
		}
	}
}

func TestRestartLooksLikeANewEpoch(t *testing.T) {
	for seed := range uint64(100) {
		var runs [2]randomRun
		for restarts := range runs {
			r := &runs[restarts]
			*r = randomRun{pair: newPair(t), random: rand.New(rand.NewPCG(seed, 0))}
			for range 600 {
				r.step(restarts == 1)
			}
			r.trace = append(r.trace, r.site.Len(), r.hub.Len())
		}
		for i, want := range runs[0].trace {
			if got := runs[1].trace[i]; !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, event %d: %x with restarts, want %x", seed, i, got, want)
			}
		}
	}
}

func TestRestoredStreamsReserveAndReturnTheirMemory(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	p.transfer(client, server, 20, 100*ms)
	client.Write(p.now, make([]byte, MaxWindow), prompt)
	want := [2]int64{p.site.budget.Used(), p.hub.budget.Used()}

	client = p.restart(p.site, []*Stream{client})[0]
	server = p.restart(p.hub, []*Stream{server})[0]
	if got := [2]int64{p.site.budget.Used(), p.hub.budget.Used()}; got != want || min(got[0], got[1]) <= Cost {
		t.Errorf("the ends reserve %v bytes after their restarts, want %v, and more than %d each", got, want, Cost)
	}

	p.newEpoch()
	client.CloseWrite(p.now, prompt)
	p.settle()
	if _, err := p.read(server); err != io.EOF {
		t.Errorf("the server's stream ends with %v, want io.EOF", err)
	}
	server.Close(p.now, prompt)
	client.Close(p.now, prompt)
	p.settle()
	if used := p.site.budget.Used() + p.hub.budget.Used(); used != 0 {
		t.Errorf("%d bytes stay reserved, want none", used)
	}
}

func TestRetainedMessagesKeepTheirOrderAfterARestart(t *testing.T) {
	p := newPair(t)
	first, _ := p.connect(1)
	second, _ := p.connect(2)
	second.Write(p.now, []byte("."), prompt) // That puts the stream ahead in the queue.
	for _, s := range []*Stream{first, second} {
		s.Retain(retained.Topic(1), s.Written(), s.Written()+1, p.now)
		s.Write(p.now, []byte{'0' + byte(s.key.Local.Port())}, prompt)
	}
	p.restart(p.site, []*Stream{first, second})
	p.newEpoch()

	var got []byte
	for b := p.site.Next(nil, p.now, 1, false); b != nil; b = p.site.Next(nil, p.now, 1, false) {
		var g Segment
		g.Parse(b)
		got = append(got, g.payload...)
	}
	if string(got) != ".12" {
		t.Errorf("the bytes leave as %q, want %q", got, ".12")
	}
}

func TestLostConnectionsAreReportedAfterARestart(t *testing.T) {
	p := newPair(t)
	p.site.ReportLost(p.now, keyOf(1))
	p.restart(p.site, nil)
	p.newEpoch()
	p.settle()
	if len(p.hub.lostKeys) != 1 {
		t.Errorf("the hub has heard of %d lost connections, want 1", len(p.hub.lostKeys))
	}
}
