package health

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var outer, inner = netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("10.99.0.1")

// A site has one connected hub, and a name server that gives every name the same address.
type site struct {
	*NameWatcher
	mu       sync.Mutex
	names    map[string]string
	answer   netip.Addr
	problems map[string]string
	log      strings.Builder
	lookups  atomic.Int32
}

func startSite(t *testing.T, names map[string]string) *site {
	s := &site{names: names, answer: outer, problems: map[string]string{}}
	s.NameWatcher = NewNameWatcher(NameWatcherConfig{
		Look: func() (map[string]string, TunnelAddresses) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.names, TunnelAddresses{Remotes: []netip.Addr{outer}, Route: func(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, 32) }}
		},
		Lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			s.lookups.Add(1)
			return []netip.Addr{s.answer}, nil
		},
		Report: func(peer, problem string) { s.problems[peer] = problem },
		Log:    slog.New(slog.NewTextHandler(&s.log, nil)),
	})
	go s.Run(t.Context())
	return s
}

// repeat calls f once a minute for a time.
func (s *site) repeat(d time.Duration, f func()) {
	for range d / time.Minute {
		time.Sleep(time.Minute)
		f()
		synctest.Wait()
	}
}

func TestWarningComesAndGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSite(t, map[string]string{"hub": "gw.test"})
		want := func(warned bool, logged int) {
			t.Helper()
			if (s.problems["hub"] != "") != warned || strings.Count(s.log.String(), "WARN") != logged {
				t.Fatalf("problem %q, log:\n%s", s.problems["hub"], &s.log)
			}
		}
		s.repeat(time.Minute, s.Poll)
		want(false, 0)
		s.answer = inner
		s.repeat(2*lookupInterval, s.Poll)
		want(true, 1)
		s.answer = outer
		s.repeat(time.Minute, s.Refresh)
		want(false, 1)
		s.answer = inner
		s.repeat(time.Minute, s.Refresh)
		want(true, 2)
		s.mu.Lock()
		s.names = nil
		s.mu.Unlock()
		s.repeat(time.Minute, s.Poll)
		want(false, 2)
	})
}

func TestLookupsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := map[string]string{}
		for i := range maxNames + 1 {
			names[fmt.Sprint(i)] = "gw.test"
		}
		many, watched := startSite(t, names), startSite(t, map[string]string{"hub": "gw.test"})
		many.repeat(24*time.Hour, many.Poll)
		watched.repeat(24*time.Hour, watched.Refresh)
		if a, b := many.lookups.Load(), watched.lookups.Load(); a != 4*maxNames || b > requestBurst+25 {
			t.Errorf("a day took %d look-ups without requests, and %d with them", a, b)
		}
	})
}
