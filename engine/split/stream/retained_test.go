package stream

import (
	"bytes"
	"slices"
	"testing"
)

// retain writes a retained message, all on the same topic.
func (p *pair) retain(s *Stream, message string) {
	p.now += ms
	s.Retain(1, s.Written(), s.Written()+int64(len(message)), p.now)
	s.Write(p.now, []byte(message), prompt)
}

// payloads returns those of the site's next frame, in the order in which the codec would get them.
func (p *pair) payloads() (all []string) {
	p.site.written++
	for {
		var g Segment
		if !g.Parse(p.site.Next(nil, p.now, p.site.written, false)) {
			return all
		}
		if len(g.payload) > 0 {
			all = append(all, string(g.payload))
		}
	}
}

func TestRetainedMessagesEnterTheFrameInOrder(t *testing.T) {
	p := newPair(t)
	first, _ := p.connect(1)
	second, _ := p.connect(2)
	second.Write(p.now, []byte("other"), prompt)
	p.retain(first, "1")
	p.retain(second, "2")
	p.retain(first, "3")
	if got, want := p.payloads(), []string{"other", "1", "2", "3"}; !slices.Equal(got, want) {
		t.Errorf("the segments are %q, want %q", got, want)
	}
}

func TestRetainedMessageWaitsForNoLongBacklog(t *testing.T) {
	for backlog, waits := range map[int]bool{maxLead - 1: true, maxLead: false} {
		p := newPair(t)
		first, _ := p.connect(1)
		second, _ := p.connect(2)
		first.Write(p.now, bytes.Repeat([]byte("x"), backlog), prompt)
		p.retain(first, "1")
		p.retain(second, "2")
		got := p.payloads()
		if hasWaited := got[len(got)-1] == "2"; hasWaited != waits {
			t.Errorf("behind %d bytes, the message has waited: %v, want %v", backlog, hasWaited, waits)
		}
	}
}

func TestResetStreamHoldsUpNoRetainedMessage(t *testing.T) {
	p := newPair(t)
	first, server := p.connect(1)
	second, _ := p.connect(2)
	p.retain(first, "1")
	p.retain(second, "2")
	server.Reset(p.now, prompt)
	p.pass(p.hub)
	if got := p.payloads(); !slices.Equal(got, []string{"2"}) || p.site.retained.Len() > 0 {
		t.Errorf("the segments are %q, and %d messages remain; want the second message and none", got, p.site.retained.Len())
	}
}
