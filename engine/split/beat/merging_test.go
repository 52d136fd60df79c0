package beat

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/wsframe"
)

// Some devices close their connection at a ping whose payload they do not expect.
func TestRepeatedPingsHaveTheRealPayload(t *testing.T) {
	for _, token := range []string{"", "12:00", strings.Repeat("x", wsframe.Length16-1)} {
		s := samples["mqtt in websocket"].withPings()
		s.beat = [2]string{server: frame(server, opPing, token)}
		p := newPair(s)
		p.random = rand.New(rand.NewPCG(1, 9))
		p.idle(10)

		got := p.ends[client].tokens
		isOdd := func(payload string) bool { return payload != token }
		if len(got) <= 10 || slices.ContainsFunc(got, isOdd) || p.ends[server].answers != 10 {
			t.Errorf("10 pings got %d pongs, and the client got %q, want 10 pongs and further pings with %q", p.ends[server].answers, got, token)
		}
	}
}

func TestPayloadWithDataIsNotRepeated(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	p.idle(5)
	p.send(client, frame(client, opPing, "open"))
	p.idle(5)
	if got := strings.Join(p.ends[server].tokens, ""); got != "open" {
		t.Errorf("the server's pings had the payloads %q, want one with data", got)
	}
}

// A host that wakes up finds repeated pings and perhaps a real one, and answers each of them or only one. The real ping
// must get exactly one pong, and the pings must stay local afterwards.
func TestHostThatMergesPongs(t *testing.T) {
	for name, prepare := range map[string]func(*end){
		"each":      func(*end) {},
		"the last":  func(e *end) { e.answersLast = true },
		"the first": func(e *end) { e.answersFirst = true },
	} {
		for repeated := 1; repeated <= 3; repeated++ {
			for real := range 2 {
				p := newPair(pingingClient("", "", ""))
				c, s := &p.ends[client], &p.ends[server]
				prepare(s)
				p.idle(5)
				s.isFrozen = true
				p.isCut = true
				for s.echoes[outer].asked.count() < int64(repeated) {
					p.wait(tick)
				}
				p.isCut = false
				p.send(client, strings.Repeat(p.message[client]+p.beat[client], real))
				p.wait(tick)
				s.isFrozen = false
				p.wait(time.Second)
				answers := c.answers - 5

				p.idle(5)
				if n := p.idle(5); answers != real || n != 0 || c.answers != 15+real || s.echoes[outer].asked.hasOwn() {
					t.Errorf("the host answers %s of %d repeated and %d real pings: the client got %d pongs, then %d for 10 pings, and %d bytes crossed, want one pong each and 0 bytes",
						name, repeated, real, answers, c.answers-5-answers, n)
				}
			}
		}
	}
}

// The pong for a repeated ping looks like that for a real one, but must not confirm the messages between the two.
func TestSlowHostConfirmsNothingEarly(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	c, s := &p.ends[client], &p.ends[server]
	p.idle(5)
	s.isBusy = true
	for s.echoes[outer].asked.count() < 2 {
		p.send(client, p.message[client])
		p.wait(time.Second)
	}
	answerOne := func() {
		p.send(server, s.owes[0])
		s.owes = s.owes[1:]
	}

	answerOne()
	p.wait(stallTime + tick)
	repeated := len(s.owes)
	p.send(client, p.message[client]+p.beat[client])
	for range repeated {
		p.wait(time.Minute)
		answerOne()
	}
	p.wait(time.Minute)
	if c.answers != 5 {
		t.Errorf("the client got %d pongs before the server had read its ping, want 0", c.answers-5)
	}

	s.isBusy = false
	p.wait(time.Second)
	if c.answers != 6 {
		t.Errorf("the client's ping got %d pongs, want 1", c.answers-5)
	}
}

// A device that reads one frame in each pass of a slow loop has skipped no ping. A further pong would confirm the next
// message before the device has read it.
func TestSlowHostGivesNoFurtherPong(t *testing.T) {
	for _, loop := range []time.Duration{time.Second, stallTime + time.Second, 2 * stallTime} {
		const interval = time.Minute
		p := newPair(pingingClient("", "", ""))
		c, s := &p.ends[client], &p.ends[server]
		for range 5 {
			p.wait(interval)
			p.send(client, p.beat[client])
		}
		p.wait(tick)

		s.isBusy = true
		for len(s.owes) == 0 {
			p.wait(tick)
		}
		p.send(client, p.message[client]+p.beat[client])
		for len(s.owes) > 0 {
			p.wait(loop)
			p.send(server, s.owes[0])
			s.owes = s.owes[1:]
			p.wait(tick)
		}
		if c.answers != 6 {
			t.Errorf("with a loop of %v, 6 pings got %d pongs, want 6", loop, c.answers)
		}
	}
}

// Each repeated ping costs a slow device a pass of its loop, and the real pings would queue up behind those.
func TestSlowHostDoesNotFallBehind(t *testing.T) {
	const interval = 10 * time.Second
	for _, merges := range []bool{false, true} {
		for _, tenths := range []time.Duration{10, 40, 47, 55, 60, 70, 80} {
			loop := tenths * time.Second / 10
			p := newPair(pingingClient("", "", ""))
			c, s := &p.ends[client], &p.ends[server]
			s.isBusy = true
			s.answersLast = merges

			var sentAt []time.Duration
			var longest time.Duration
			for elapsed := tick; elapsed <= time.Hour; elapsed += tick {
				if elapsed%(7*interval) == 0 {
					p.send(client, p.message[client])
				}
				if elapsed%interval == 0 {
					sentAt = append(sentAt, p.now)
					p.send(client, p.beat[client])
				}
				if elapsed%loop == 0 && len(s.owes) > 0 {
					p.send(server, s.owes[0])
					s.owes = s.owes[1:]
				}
				p.wait(tick)
				if c.answers < len(sentAt) {
					longest = max(longest, p.now-sentAt[c.answers])
				}
			}

			if want := 2*loop + tick; longest > want || c.answers > len(sentAt) {
				t.Errorf("with a loop of %v and merging %v, %d pings got %d pongs within %v, want one each within %v",
					loop, merges, len(sentAt), c.answers, longest, want)
			}
			if pings := len(sentAt) * len(p.beat[client]); loop <= 4*time.Second && c.crossed > pings/2 {
				t.Errorf("with a loop of %v and merging %v, %d bytes have crossed, want the pings to stay local", loop, merges, c.crossed)
			}
		}
	}
}
