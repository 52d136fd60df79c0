package msglog

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestKeepalive(t *testing.T) {
	const day = 86400
	for _, c := range []struct {
		name                string
		qos, keepalive, end int64
		messages, pings     []int64
	}{
		{"none", 0, 0, 500, []int64{0, 200}, nil},
		{"QoS 0 gets no reply", 0, 60, 0, []int64{0, 50, 100, 150}, []int64{60, 120}},
		{"a PUBACK restarts the timer", 1, 60, 0, []int64{0, 50, 100, 200}, []int64{160}},
		{"until the end", 1, 60, 130, []int64{0}, []int64{60, 120}},
		{"idle for too long", 0, 16 * day, 120 * day, []int64{0, 100 * day}, []int64{16 * day, 32 * day, 116 * day}},
	} {
		log := "time_s,qos,topic,payload\n"
		for _, at := range c.messages {
			log += fmt.Sprintf("%d,%d,a,1\n", at, c.qos)
		}
		s := NewSynthesiser(NewReader(strings.NewReader(log), 0).Next)
		s.Keepalive, s.End = time.Duration(c.keepalive)*time.Second, time.Unix(c.end, 0)
		const headers = 52
		var pings, responses []int64
		for p, err := s.Next(); err != io.EOF; p, err = s.Next() {
			switch {
			case err != nil:
				t.Fatal(err)
			case bytes.Equal(p.Data[headers:], []byte{0xc0, 0}):
				pings = append(pings, p.Time.Unix())
			case bytes.Equal(p.Data[headers:], []byte{0xd0, 0}):
				responses = append(responses, p.Time.Unix())
			}
		}
		if !slices.Equal(pings, c.pings) || !slices.Equal(responses, c.pings) {
			t.Errorf("%s: pings at %v and responses at %v, want %v", c.name, pings, responses, c.pings)
		}
	}
}
