package tunnel

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestKeyConflict(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		name string
		// events has the lanes that arrive, as PROCESS:NUMBER, and what happens between them.
		events    string
		lastWaits time.Duration
	}{
		{name: "one process", events: "a:1 a:2 a:5 a:6 a:7 a:8", lastWaits: 0},
		{name: "restarts", events: "a:1 a:4 b:4 c:4 d:4 e:4 f:1", lastWaits: 0},
		{name: "both have connected twice", events: "a:1 b:1 a:5 b:5", lastWaits: 0},
		{name: "the first returns again", events: "a:1 b:1 a:5 b:5 a:6", lastWaits: 5 * s},
		{name: "it returns a second time", events: "a:1 b:1 a:5 b:5 a:6 b:6 a:7", lastWaits: 25 * s},
		{name: "its pause grows", events: "a:1 b:1 a:5 b:5 a:6 a:7 a:8 a:9", lastWaits: 625 * s},
		{name: "the pause has a limit", events: "a:1 b:1 a:5 b:5 a:6 a:7 a:8 a:9 a:10 a:11", lastWaits: maxConflictPause},
		{name: "a new process gets the connection", events: "a:1 b:1 a:5 b:5 a:6 c:2", lastWaits: 0},
		{name: "a third one that has been connected waits", events: "a:1 b:1 a:5 b:5 a:6 c:5", lastWaits: 25 * s},
		{name: "the holder falls silent", events: "a:1 b:1 a:5 b:5 a:6 silence a:7 a:8", lastWaits: 0},
		{name: "the former holder returns", events: "a:1 b:1 a:5 b:5 a:6 silence a:7 b:6", lastWaits: 25 * s},
		{name: "the conflict ends by itself", events: "a:1 b:1 a:5 b:5 a:6 a:7 a:8 hour a:9 b:6", lastWaits: 0},
		{name: "it begins again with a short pause", events: "a:1 b:1 a:5 b:5 a:6 a:7 a:8 hour a:9 b:6 a:10", lastWaits: 5 * s},
		{name: "rare changes", events: "a:1 hour b:5 hour c:5 hour d:5 hour e:5 hour f:5 hour g:5 hour h:5 i:5", lastWaits: 0},
	} {
		var c keyConflict
		var got time.Duration
		var isSilent bool
		now, from := time.Unix(1e9, 0), new(net.UDPAddr)
		for event := range strings.FieldsSeq(test.events) {
			switch event {
			case "hour":
				now = now.Add(time.Hour)
				continue
			case "silence":
				isSilent = true
				continue
			}
			process, lane, _ := strings.Cut(event, ":")
			number, _ := strconv.Atoi(lane)
			err := c.enter(now, header{instance: [8]byte{process[0]}, epoch: uint64(number)}, from, c.holder[0] != 0 && !isSilent)
			got, isSilent = 0, false
			if d, ok := errors.AsType[*Deferral](err); ok {
				got = d.RetryAfter
			}
		}
		if want := test.lastWaits; got != want || (c.rival(now.Add(got*5/4)) != nil) != (want > 0) || c.rival(now.Add(time.Hour)) != nil {
			t.Errorf("%s: the last must wait %v, want %v; %+v", test.name, got, want, c)
		}
	}
}
