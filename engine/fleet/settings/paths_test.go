package settings

import (
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// A linkPair is a hub and its site. woken is set when the site's writer has been woken.
type linkPair struct {
	hub, site Link
	woken     atomic.Bool
}

// connect starts an epoch, and returns the size of the site's first notes.
func (p *linkPair) connect(t *testing.T) int {
	p.site.follow(func() {}, report{})
	p.hub.Begin(func() {})
	p.site.Begin(func() { p.woken.Store(true) })
	return carry(t, &p.site, &p.hub)
}

func (p *linkPair) want(t *testing.T, want status.Paths) {
	t.Helper()
	if got := p.hub.Paths(); got == nil || *got != want {
		t.Errorf("the hub has %+v, want %+v", got, want)
	}
}

func TestPathsReachTheHub(t *testing.T) {
	var p linkPair
	bare := len(wire.AppendNote(nil, wire.Note{Kind: wire.NoteReport, Body: appendReport(nil, report{})}))
	if n := p.connect(t); n != bare {
		t.Errorf("a site with nothing to report writes %d bytes, want the %d of its report", n, bare)
	}
	p.want(t, status.Paths{})
	direct := status.Paths{Direct: 3, DirectWhy: "refused", FirewallFault: "no nft"}
	p.site.setPaths(direct)
	carry(t, &p.site, &p.hub)
	p.want(t, direct)

	p.hub.End()
	if p.hub.Paths() != nil || p.hub.RequestReconnect() {
		t.Error("the hub knows the paths of a site that is offline")
	}
	p.connect(t)
	p.want(t, direct)
	p.site.setPaths(status.Paths{})
	p.connect(t)
	p.want(t, status.Paths{})
}

func TestRequestToReconnect(t *testing.T) {
	var p linkPair
	p.connect(t)
	if !p.hub.RequestReconnect() || carry(t, &p.hub, &p.site) == 0 || !p.site.take().reconnect {
		t.Error("the request does not arrive")
	}
	if carry(t, &p.hub, &p.site) != 0 || p.site.take().reconnect {
		t.Error("the request is repeated")
	}
	must(0, p.hub.Receive(wire.Note{Kind: wire.NoteReconnect}))
	if p.site.RequestReconnect() || p.hub.take().reconnect {
		t.Error("a site can ask its hub")
	}
}

// "sheaf set" would otherwise wait for a count from before the rules, and report whatever happens meanwhile.
func TestPathsAccompanyAReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p linkPair
		p.connect(t)
		p.site.setPaths(status.Paths{Direct: 6})
		p.site.follow(func() {}, report{phase: phaseTrying, why: whyAwaitingRules})
		carry(t, &p.site, &p.hub)
		p.want(t, status.Paths{Direct: 6})

		p.site.setPaths(status.Paths{})
		p.site.follow(func() {}, report{phase: phaseCurrent})
		carry(t, &p.site, &p.hub)
		p.want(t, status.Paths{})
	})
}

func TestPathsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p linkPair
		p.connect(t)
		devices := 0
		// change returns the seconds until the hub has the new count. The writer runs only when it is woken.
		change := func() (seconds int) {
			devices++
			p.site.setPaths(status.Paths{Direct: devices})
			for ; seconds < 999; seconds++ {
				if p.woken.Swap(false) && carry(t, &p.site, &p.hub) > 0 {
					break
				}
				time.Sleep(time.Second)
				synctest.Wait()
			}
			p.want(t, status.Paths{Direct: devices})
			return seconds
		}
		expect := func(when string, want ...int) {
			var got []int
			for range want {
				got = append(got, change())
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, the notes wait for %v s, want %v", when, got, want)
			}
		}
		expect("at first", 0, 2, 4, 8, 16, 32, 60, 60)
		time.Sleep(2*longestPathsGap - time.Second)
		expect("after a short pause", 0, 60)
		time.Sleep(2 * longestPathsGap)
		expect("after a long pause", 0, 2, 4)
		p.hub.RequestReconnect()
		carry(t, &p.hub, &p.site)
		expect("after a request to reconnect", 0, 2)

		p.site.setPaths(status.Paths{FirewallFault: "no nft"})
		carry(t, &p.site, &p.hub)
		p.want(t, status.Paths{FirewallFault: "no nft"})
	})
}

func TestPathsAreBounded(t *testing.T) {
	full := strings.Repeat("x", maxPathsText)
	largest := status.Paths{Direct: math.MaxUint16, DirectWhy: full, FirewallFault: full}
	for _, p := range []status.Paths{largest, {Direct: math.MaxUint16 + 1, DirectWhy: full + "x", FirewallFault: full + "x"}} {
		if got, err := parsePaths(appendPaths(nil, p)); got != largest || err != nil {
			t.Errorf("%d devices become %+v, %v", p.Direct, got, err)
		}
	}
	for name, body := range map[string]string{
		"a short header":   "\x00\x01",
		"a missing reason": "\x00\x01\x02x",
		"a long reason":    "\x00\x01\xc9x" + full,
		"a long fault":     "\x00\x01\x00x" + full,
	} {
		var p linkPair
		p.connect(t)
		if err := p.hub.Receive(wire.Note{Kind: wire.NotePaths, Body: []byte(body)}); !errors.Is(err, wire.ErrFrame) {
			t.Errorf("%s: Receive gives %v, want ErrFrame", name, err)
		}
	}
}

func FuzzPaths(f *testing.F) {
	f.Add(appendPaths(nil, status.Paths{Direct: 2, DirectWhy: "\x1b[2J\n" + strings.Repeat("é", 200), FirewallFault: "\u202e\xff"}))
	f.Add([]byte("\x00\x00\x01x\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := parsePaths(b)
		if err != nil {
			return
		}
		for _, text := range []string{p.DirectWhy, p.FirewallFault} {
			if len(text) > maxPathsText || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("the hub takes %q", text)
			}
		}
		if again, err := parsePaths(appendPaths(nil, p)); again != p || err != nil {
			t.Errorf("%+v becomes %+v, %v", p, again, err)
		}
	})
}

func TestEndOfTheDirectPathIsDated(t *testing.T) {
	var l Link
	l.Begin(func() {})
	for i, direct := range []int{0, 2, 1, 0} {
		err := l.Receive(wire.Note{Kind: wire.NotePaths, Body: appendPaths(nil, status.Paths{Direct: direct})})
		if ended := l.DirectEnded(); err != nil || ended.IsZero() != (i < 3) {
			t.Errorf("note %d: %v, %v", i, ended, err)
		}
	}
}
