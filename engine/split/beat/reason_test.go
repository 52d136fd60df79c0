package beat

import (
	"testing"
	"time"
)

func TestBothGatewaysFindTheReason(t *testing.T) {
	unknown := pingingClient("", "", "")
	for name, c := range map[string]struct {
		sample
		before func(*pair) // before is called before each of ten beats.
		want   [Reasons]int
	}{
		"idle pings":      {unknown, func(*pair) {}, [Reasons]int{First: 2}},
		"idle heartbeats": {samples["stomp"], func(*pair) {}, [Reasons]int{First: 4}},
		"a frame's last LF is none": {
			samples["stomp"], func(p *pair) { p.send(server, p.message[server]); p.wait(tick) }, [Reasons]int{First: 4},
		},
		"after messages": {unknown, func(p *pair) { p.send(client, p.message[client]) }, [Reasons]int{First: 1, Messages: 9}},
		"around STOMP":   {stompLogin("heart-beat:10000,10000\n"), func(*pair) {}, [Reasons]int{Receiver: 10}},
		"too rare": {unknown, func(p *pair) {
			p.ends[client].heartbeat = 14 * time.Second
			p.ends[server].heartbeat = 14 * time.Second
		}, [Reasons]int{First: 1, Rare: 9}},
		"without a timer": {unknown, func(p *pair) {
			p.wait(time.Duration(p.ends[server].beats) * time.Second)
		}, [Reasons]int{First: 3, Other: 7}},
	} {
		p := newPair(c.sample)
		for range 10 {
			c.before(p)
			p.idle(1)
		}
		for side, e := range p.ends {
			if e.reasons != c.want {
				t.Errorf("%s: gateway %d counted the reasons %v, want %v", name, side, e.reasons, c.want)
			}
		}
	}
}

// Each of these hosts is too rare on its own, but a longer heartbeat would change nothing.
func TestBeatsAreRareOnlyIfAllOfTheLinkAre(t *testing.T) {
	unknown := pingingClient("", "", "")
	p, q := newPair(unknown), newPair(unknown)
	for side := range p.ends {
		p.ends[side].heartbeat = 14 * time.Second
		q.ends[side].heartbeat = 14 * time.Second
		q.ends[side].Conn.load = p.ends[side].Conn.load
	}
	p.beat[client] = frame(client, opPong, "")
	p.ends[server].lacksFlag = true

	for range 10 {
		for _, sender := range []*pair{p, q} {
			sender.send(client, sender.beat[client])
			for range 5 * time.Second / tick {
				p.wait(tick)
				q.wait(tick)
			}
		}
	}
	for side, e := range p.ends {
		if want := [Reasons]int{First: 3, Other: 7}; e.reasons != want {
			t.Errorf("gateway %d counted the reasons %v, want %v", side, e.reasons, want)
		}
	}
}

func TestHeartbeatOfTwiceTheIntervalCuresRareBeats(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	p.ends[client].heartbeat = 14 * time.Second
	before := p.idle(10)
	p.ends[client].heartbeat = 20 * time.Second
	p.idle(1)
	if after := p.idle(10); before == 0 || after != 0 {
		t.Errorf("%d bytes crossed with the short heartbeat and %d with the long one, want some and then 0", before, after)
	}
}
