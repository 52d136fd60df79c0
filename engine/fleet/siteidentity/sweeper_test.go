package siteidentity_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/internal/testbed/logtest"
	"sheaf/tunnel"
)

// A fixedRoster has these peers, and a file that is not in effect for the name "invalid".
type fixedRoster []*config.Peer

func (r fixedRoster) ByKey(key tunnel.Fingerprint) *config.Peer {
	for _, p := range r {
		if slices.Contains(p.Fingerprint, key.String()) {
			return p
		}
	}
	return nil
}

func (fixedRoster) Undecided(name string) bool { return name == "invalid" }

func (s testStore) startSweeper(peers ...*config.Peer) *siteidentity.Sweeper {
	sweeper := siteidentity.NewSweeper(s.Store, fixedRoster(peers), slog.New(slog.DiscardHandler))
	go sweeper.Run(s.t.Context())
	synctest.Wait()
	return sweeper
}

func TestSweeperFollowsPeersAndInvitations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		removed, invalid := peer("removed", 1), peer("invalid", 2)
		for _, p := range []*config.Peer{removed, invalid, peer("rotating", 3)} {
			s.give(p)
		}
		invited := siteidentity.Invitation("0a", "invited", time.Now().Add(time.Hour))
		identitytest.Give(t, s.Store, invited, "device", time.Time{})
		must(t, os.WriteFile(s.file(9), []byte(`{"version":2}`), 0o600))
		sweeper := s.startSweeper(peer("rotating", 3, 4), peer("removed", 5))

		time.Sleep(time.Hour - time.Second)
		s.wantCount(invited, 1)
		s.wantCount(siteidentity.Peer(removed), 1)
		time.Sleep(3 * time.Second)
		s.wantCount(invited, 0)
		s.wantCount(siteidentity.Peer(peer("removed", 1, 5)), 0)
		s.wantCount(siteidentity.Peer(invalid), 1)
		s.wantCount(siteidentity.Peer(peer("rotating", 4)), 1)
		if got := sweeper.Status(); got.Sites != 1 || len(got.Faults) != 1 {
			t.Errorf("the status is %+v", got)
		}
	})
}

// An absentRoster has no peers while away is set.
type absentRoster struct {
	fixedRoster
	away atomic.Bool
}

func (r *absentRoster) ByKey(key tunnel.Fingerprint) *config.Peer {
	if r.away.Load() {
		return nil
	}
	return r.fixedRoster.ByKey(key)
}

// A peer's file may be missing again and again, as during a git checkout. Only one whole hour deletes its keys.
func TestEachAbsenceOfAPeerGetsItsOwnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, pump := newStore(t), peer("pump", 1)
		s.give(pump)
		roster := &absentRoster{fixedRoster: fixedRoster{pump}}
		go siteidentity.NewSweeper(s.Store, roster, slog.New(slog.DiscardHandler)).Run(t.Context())
		stay := func(away bool, d time.Duration, identities int) {
			t.Helper()
			roster.away.Store(away)
			time.Sleep(d)
			s.wantCount(siteidentity.Peer(pump), identities)
		}
		stay(true, time.Minute, 1)
		stay(false, 3*time.Second, 1)
		stay(true, time.Hour-time.Second, 1)
		stay(true, 4*time.Second, 0)
	})
}

func TestStatusListsTheSitesThatExpireFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		var peers []*config.Peer
		for i := range byte(101) {
			peers = append(peers, peer(fmt.Sprint("pump-", i), i))
			s.give(peers[i])
		}
		sweeper, soon := s.startSweeper(peers...), time.Now().Add(time.Minute)
		identitytest.Give(t, s.Store, siteidentity.Peer(peers[99]), "device", soon)
		time.Sleep(2 * time.Second)
		got := sweeper.Status()
		if first := got.Expiries[0]; got.Sites != 101 || len(got.Expiries) != 100 || first.Peer != "pump-99" || !first.Until.Equal(soon) {
			t.Errorf("%d of %d sites are listed, starting with %v", len(got.Expiries), got.Sites, first)
		}
	})
}

func TestSweeperFollowsChangesOfAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, renamed, soon := newStore(t), peer("renamed", 1), time.Now().Add(time.Minute)
		site, invited := siteidentity.Peer(peer("pump", 1)), siteidentity.Invitation("0a", "invited", time.Now().Add(time.Second))
		identitytest.Give(t, s.Store, invited, "device", time.Time{})
		for _, until := range []time.Time{soon.Add(time.Hour), soon, soon.Add(time.Minute)} {
			identitytest.Give(t, s.Store, site, "device", until)
		}
		must(t, os.WriteFile(filepath.Join(string(s.Store), "notes.txt"), nil, 0o600))
		sweeper := s.startSweeper(renamed)
		time.Sleep(3 * time.Second)
		s.wantCount(invited, 0)
		stored, err := os.ReadFile(s.file(1))
		if got := sweeper.Status(); len(got.Faults) != 0 || !got.Expiries[0].Until.Equal(soon) || !bytes.Contains(stored, []byte(`"renamed"`)) {
			t.Errorf("the status is %+v, or the file has the old name; %v", got, err)
		}

		for _, step := range []struct {
			change func() error
			fault  string
		}{
			{func() error { return os.Chmod(s.file(1), 0o644) }, "chmod 600"},
			{func() error { return os.Chmod(s.file(1), 0o600) }, "[]"},
			{func() error {
				return os.WriteFile(s.file(1), []byte(`{"version":1,"identities":[{"chain":["AA=="],"key":"AA=="}]}`), 0o600)
			}, "damaged"},
		} {
			must(t, step.change())
			time.Sleep(2 * time.Second)
			if got := fmt.Sprint(sweeper.Status().Faults); !strings.Contains(got, step.fault) {
				t.Errorf("the faults are %s, want %q", got, step.fault)
			}
		}
	})
}

// A hookRoster has no peers, and calls a function in the middle of each sweep.
type hookRoster struct {
	fixedRoster
	during func()
}

func (r hookRoster) ByKey(tunnel.Fingerprint) *config.Peer {
	r.during()
	return nil
}

func TestSiteThatJoinsAgainDuringTheSweepKeepsItsIdentities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, pump, orphanedUntil := newStore(t), peer("pump", 1), time.Now().Add(time.Hour)
		s.give(pump)
		join := sync.OnceFunc(func() { s.give(pump) })
		roster := hookRoster{during: func() {
			if !time.Now().Before(orphanedUntil) {
				join()
			}
		}}
		go siteidentity.NewSweeper(s.Store, roster, slog.New(slog.DiscardHandler)).Run(t.Context())
		time.Sleep(time.Hour + 5*time.Second)
		s.wantCount(siteidentity.Peer(pump), 2)
	})
}

func TestFaultsAreBoundedAndLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		must(t, os.Mkdir(string(s.Store), 0o700))
		var log logtest.Buffer
		sweeper := siteidentity.NewSweeper(s.Store, fixedRoster{}, slog.New(slog.NewTextHandler(&log, nil)))
		go sweeper.Run(t.Context())
		synctest.Wait()
		if got := sweeper.Status(); got != nil {
			t.Errorf("an empty store has the status %+v", got)
		}
		for key := range byte(101) {
			must(t, os.WriteFile(s.file(key), nil, 0o600))
			if key == 0 {
				time.Sleep(1500 * time.Millisecond)
			}
		}
		time.Sleep(5 * time.Second)
		if faults, lines := len(sweeper.Status().Faults), strings.Count(log.String(), "\n"); faults != 100 || lines != 100 {
			t.Errorf("%d faults, and %d lines in the log", faults, lines)
		}
	})
}

func TestDeleteExpired(t *testing.T) {
	s, now := newStore(t), time.Now()
	invited := siteidentity.Invitation("0a", "invited", now)
	identitytest.Give(t, s.Store, invited, "device", time.Time{})
	s.DeleteExpired(now.Add(-time.Second))
	s.wantCount(invited, 1)
	newer := filepath.Join(string(s.Store), "0b.invitation")
	must(t, os.WriteFile(newer, []byte(`{"version":2}`), 0o600))
	s.DeleteExpired(now)
	s.wantCount(invited, 0)
	if _, err := os.Stat(newer); err != nil {
		t.Errorf("the file of a later release: %v", err)
	}
}
