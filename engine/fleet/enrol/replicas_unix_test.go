//go:build unix

package enrol

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// A testReplica serves a hub's real peer files. It never polls them, so it knows only what a join makes it read.
type testReplica struct {
	*Server
	dir *peerdir.Dir
}

func (h *testHub) newReplica() *testReplica {
	r := &testReplica{dir: h.readPeerFiles()}
	r.Server = NewServer(r, slog.New(slog.DiscardHandler))
	r.Configure(h.cfg)
	return r
}

func (h *testHub) readPeerFiles() *peerdir.Dir {
	index, err := config.NewPeerIndex(h.cfg, tunnel.Fingerprint{})
	must(h.t, err)
	return peerdir.Open(h.cfg.PeersDir, "", index)
}

// wantPeerFiles checks that the hub has so many peer files, and that none conflicts with another.
func (h *testHub) wantPeerFiles(want int) {
	h.t.Helper()
	dir := h.readPeerFiles()
	if got := len(dir.Peers()); got != want || len(dir.Faults()) > 0 {
		h.t.Errorf("got %d peers, want %d; faults: %v", got, want, dir.Faults())
	}
}

func (r *testReplica) inEffect() *testHub { return &testHub{peers: r.dir.Peers()} }

func (r *testReplica) NameOf(key tunnel.Fingerprint) string { return r.inEffect().NameOf(key) }

func (r *testReplica) HasName(name string) bool { return r.dir.Has(name) }

func (r *testReplica) Prefixes(yield func(netip.Prefix, string) bool) { r.inEffect().Prefixes(yield) }

func (r *testReplica) AddPeer(p config.Peer) error { return r.dir.Create(&p, r.sync) }

func (r *testReplica) sync(name string) error {
	_, err := r.dir.Sync(name)
	return err
}

func (r *testReplica) FilePeer(name string) (*config.Peer, error) {
	err := r.sync(name)
	return r.dir.Lookup(name), err
}

func (r *testReplica) ReplaceKey(p *config.Peer, key tunnel.Fingerprint) error {
	if _, err := configedit.ReplaceKey(r.cfg.PeersDir, p, key); err != nil {
		return err
	}
	return r.sync(p.Name)
}

func (r *testReplica) join(token Token, site byte) (*Grant, error) {
	message, _ := json.Marshal(request{Secret: token.secret[:]})
	return parseReply(r.Handle(netip.AddrFrom4([4]byte{192, 0, 2, site}), tunnel.Fingerprint{site}, message))
}

func (r *testReplica) mustJoin(t *testing.T, token Token, site byte) string {
	t.Helper()
	g, err := r.join(token, site)
	must(t, err)
	return fmt.Sprint(g.Assignment)
}

// beforeSync calls step before each write reaches the disk, until the test ends.
func beforeSync(t *testing.T, step func()) {
	original := durable.Sync
	t.Cleanup(func() { durable.Sync = original })
	durable.Sync = func(*os.File) error {
		step()
		return nil
	}
}

func TestReplicasAssignEverythingOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t)
		inv := factoryTerms()
		token := h.invite(inv)
		replicas := []*testReplica{h.newReplica(), h.newReplica(), h.newReplica()}
		results := make([]error, inv.Uses+3)
		var sites sync.WaitGroup
		for i := range results {
			sites.Go(func() { _, results[i] = replicas[i%len(replicas)].join(token, byte(1+i)) })
		}
		sites.Wait()
		for _, err := range slices.DeleteFunc(results, func(err error) bool { return err == nil }) {
			wantError(t, err, "has been used")
		}
		h.wantPeerFiles(inv.Uses)
	})
}

func TestReplicaKilledAtEachStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		remaining := 0
		beforeSync(t, func() {
			remaining--
			if remaining == 0 {
				runtime.Goexit()
			}
		})
		for step, hasReplied := 1, false; !hasReplied; step++ {
			h := newHub(t)
			token := h.invite(terms("pump", 2, "192.168.1.0/24", "10.128.0.0/16"))
			victim, survivor := h.newReplica(), h.newReplica()
			remaining = step
			var process sync.WaitGroup
			process.Go(func() {
				victim.join(token, 1)
				hasReplied = true
			})
			process.Wait()
			remaining = 0

			survivor.mustJoin(t, token, 2)
			first := survivor.mustJoin(t, token, 1)
			if again := h.newReplica().mustJoin(t, token, 1); again != first {
				t.Errorf("step %d: the site got %s, and then %s", step, first, again)
			}
			_, err := survivor.join(token, 3)
			wantError(t, err, "has been used")
			h.wantPeerFiles(2)
		}
	})
}

func TestReplicasShareWhatRemovedSitesHad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t)
		token := h.invite(factoryTerms())
		a, b := h.newReplica(), h.newReplica()
		b.mustJoin(t, token, 1)
		a.mustJoin(t, token, 2)
		must(t, configedit.RemovePeer(h.cfg.PeersDir, "pump-2"))
		if got := b.mustJoin(t, token, 3); got != "{pump-3 [10.99.0.4] [10.128.2.0/24]}" {
			t.Errorf("got %s", got)
		}
		_, err := a.join(token, 2)
		wantError(t, err, "was removed")
	})
}

func TestRemovalOutlastsAnUnconfirmedJoin(t *testing.T) {
	h := newHub(t)
	token := h.invite(factoryTerms())
	key := tunnel.Fingerprint{1}
	must(t, h.server.store().claim(token.ID(), key, Assignment{Name: "pump-1"}))
	must(t, ConfirmPeer(h.server.store(), []tunnel.Fingerprint{key}))
	h.wantRefusal(token, 1, "was removed")
}

func TestNoJoinWithoutTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t)
		token := h.invite(terms("plant", 1, "", ""))
		lock, err := replica.LockHub(t.Context(), h.cfg)
		must(t, err)
		start := time.Now()
		h.wantRefusal(Token{}, 2, "unknown")
		time.AfterFunc(time.Second, func() { h.server.Configure(h.cfg) }) // The lock's holder may ask for a reload.
		h.wantRefusal(token, 1, "cannot lock")
		if waited := time.Since(start); waited != maxLockWait {
			t.Errorf("the hub answered after %v", waited)
		}
		lock.Release()

		beforeSync(t, sync.OnceFunc(func() { must(t, os.Remove(filepath.Join(h.cfg.Enrol.Directory, "lock"))) }))
		h.wantRefusal(token, 1, "cannot lock")
		h.wantJoin(token, 3, "{plant [10.99.0.2] []}")
	})
}
