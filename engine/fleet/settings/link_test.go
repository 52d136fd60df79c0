package settings

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// carry passes the notes that are due to the other end, and returns their size.
func carry(t *testing.T, from, to *Link) int {
	t.Helper()
	all := from.AppendNotes(nil)
	for b := all; len(b) > 0; {
		note, n, err := wire.ParseNote(b)
		if err = errors.Join(err, to.Receive(note)); err != nil {
			t.Fatal(err)
		}
		b = b[n:]
	}
	return len(all)
}

func wantState(t *testing.T, hub *Link, want status.SettingsState) {
	t.Helper()
	if got := hub.Status().State; got != want {
		t.Errorf("the state is %s, want %s", got, want)
	}
}

func TestLink(t *testing.T) {
	var hub, site Link
	wake, d := func() {}, serial(1, "")
	connect := func() (bytes int) {
		hub.End()
		site.End()
		hub.Begin(wake)
		site.Begin(wake)
		bytes = carry(t, &hub, &site) + carry(t, &site, &hub)
		hub.Introduced()
		return bytes + carry(t, &hub, &site) + carry(t, &site, &hub)
	}
	if n := connect(); n != 0 || hub.Status() != nil {
		t.Errorf("gateways without settings exchange %d bytes", n)
	}
	new(Rollout).Offer(&hub, d)
	wantState(t, &hub, status.SettingsNoConsent)
	site.follow(wake, report{})

	connect()
	wantState(t, &hub, status.SettingsBehind)
	if site.take().document.ID() != d.ID() || carry(t, &hub, &site) != 0 {
		t.Error("the document was not sent exactly once")
	}
	site.follow(wake, report{id: d.ID()})
	carry(t, &site, &hub)
	wantState(t, &hub, status.SettingsCurrent)
	if n := connect(); n != 26 || site.take() != (inbox{hash: d.ID()}) {
		t.Errorf("unchanged settings cost %d bytes", n)
	}

	// A change is reverted while it waits in the stream to a site that is offline.
	new(Rollout).Offer(&hub, serial(2, ""))
	carry(t, &hub, &site)
	new(Rollout).Offer(&hub, d)
	wantState(t, &hub, status.SettingsBehind)
	carry(t, &hub, &site)
	if site.take().document.ID() != d.ID() {
		t.Error("the site is left with the reverted change")
	}
	carry(t, &site, &hub)
	wantState(t, &hub, status.SettingsCurrent)

	site.follow(wake, report{}) // The site has forgotten them.
	carry(t, &site, &hub)
	if carry(t, &hub, &site) == 0 {
		t.Error("the document was not sent again")
	}
}

func TestHubWithoutSettingsWithdrawsThem(t *testing.T) {
	var hub, site Link
	wake := func() {}
	site.follow(wake, report{id: serial(1, "").ID()})
	hub.Begin(wake)
	site.Begin(wake)
	carry(t, &site, &hub)
	wantState(t, &hub, status.SettingsBehind)
	carry(t, &hub, &site)
	if got := site.take(); got.document.ID() != withdrawal.ID() || got.hash != (ID{}) {
		t.Errorf("the site got %+v", got)
	}
	site.follow(wake, report{id: withdrawal.ID(), phase: phaseHeld})
	carry(t, &site, &hub)
	wantState(t, &hub, status.SettingsOtherHub)
	site.follow(wake, report{id: withdrawal.ID()})
	carry(t, &site, &hub)
	if n := carry(t, &hub, &site); n != 0 || hub.Status() != nil {
		t.Errorf("afterwards the hub sends %d bytes, and reports %+v", n, hub.Status())
	}
}

func TestRolloutSpacesOnlyConnectedSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Rollout
		links := make([]Link, 5)
		for i := range links {
			if l := &links[i]; i != 1 {
				l.Begin(func() {})
				must(0, l.Receive(wire.Note{Kind: wire.NoteReport, Body: appendReport(nil, report{})}))
			}
			r.Offer(&links[i], serial(1, ""))
		}
		links[4].Begin(func() {}) // A site that connects does not wait.
		for _, want := range [][]int{{0, 4}, {2}, {3}, nil} {
			synctest.Wait()
			var got []int
			for i := range links {
				if len(links[i].AppendNotes(nil)) > 0 {
					got = append(got, i)
				}
			}
			time.Sleep(rolloutInterval)
			if !slices.Equal(got, want) {
				t.Errorf("the sites %v get notes, want %v", got, want)
			}
		}
	})
}

func TestOnlyANewEpochConfirms(t *testing.T) {
	var l Link
	l.Begin(func() {})
	l.reconnect(func() {})
	l.Introduced()
	if l.isAccepted() {
		t.Error("the old connection counts")
	}
	l.Begin(func() {})
	if l.isAccepted() {
		t.Error("a Hello counts")
	}
	l.Introduced()
	if !l.isAccepted() {
		t.Error("the new connection does not count")
	}
}

func TestNoteLengths(t *testing.T) {
	for _, test := range []struct {
		kind  wire.NoteKind
		size  int
		valid bool
	}{
		{wire.NoteHash, 7, false}, {wire.NoteHash, 8, true}, {wire.NoteHash, 9, false}, {9, 3, true},
		{wire.NoteReport, 9, false}, {wire.NoteReport, 10, true}, {wire.NoteReport, 310, true}, {wire.NoteReport, 311, false},
	} {
		if err := new(Link).Receive(wire.Note{Kind: test.kind, Body: make([]byte, test.size)}); errors.Is(err, wire.ErrFrame) == test.valid {
			t.Errorf("%+v: Receive gives %v, want ErrFrame exactly if the note is invalid", test, err)
		}
	}
}

func FuzzReport(f *testing.F) {
	f.Add(appendReport(nil, report{phase: 200, kept: 255, why: "\x1b[2J\n" + strings.Repeat("é", 200)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parseReport(b); err == nil && (r.status().State == "" || strings.ContainsAny(r.why, "\x1b\n") || len(r.why) > maxWhy) {
			t.Errorf("the accepted report is %+v, want a state, and a reason of at most maxWhy bytes without control characters", r)
		}
	})
}

func TestCoverageFollowsTheSitesReport(t *testing.T) {
	d := hubDocument("window = '9ms'\nprotocols = ['mqtt@11883']")
	for kept, want := range map[sitekeys.Kept]Coverage{
		sitekeys.KeptSplit:     {Clients: true, Servers: true},
		sitekeys.KeptProtocols: {Clients: true},
	} {
		var hub, site Link
		wake := func() {}
		new(Rollout).Offer(&hub, d)
		site.follow(wake, report{})
		hub.Begin(wake)
		site.Begin(wake)
		carry(t, &site, &hub)
		carry(t, &hub, &site)
		if got := site.take().document; got.ID() != d.ID() || hub.Coverage() != (Coverage{Unsettled: true}) {
			t.Fatalf("the site gets %s, and the hub assumes %+v", textOf(got), hub.Coverage())
		}

		site.follow(wake, report{id: d.id, kept: kept})
		carry(t, &site, &hub)
		wantState(t, &hub, status.SettingsCurrent)
		if s := hub.Status(); !slices.Equal(s.Local, kept.Names()) || hub.Coverage() != want {
			t.Errorf("the site keeps %v: got %+v and %+v, want %+v", kept.Names(), s, hub.Coverage(), want)
		}
	}
}
