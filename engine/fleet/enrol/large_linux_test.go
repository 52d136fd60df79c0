package enrol

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"

	"sheaf/engine/config/tabledir"
	"sheaf/tunnel"
)

// oldSites is more than the number of files that a gateway checks every second.
const oldSites = 250

// oldSiteText returns the file of an old site, with further prefixes.
func oldSiteText(n int, more string) string {
	return fmt.Sprintf("allowed = ['10.99.200.%d/32', %s]\nfingerprint = %q\n", n, more, tunnel.Fingerprint{0, 1, byte(n)})
}

func newLargeHub(t *testing.T) *testHub {
	h := newHub(t)
	for i := range oldSites {
		h.writeFile(fmt.Sprint("old-", i), oldSiteText(i, ""))
	}
	return h
}

// newSettledReplica returns a replica that has read all files.
func (h *testHub) newSettledReplica() *testReplica {
	r := h.newReplica()
	r.poll(2)
	must(h.t, r.withLock(h.t.Context(), r.updateLeaseLog))
	return r
}

func (r *testReplica) poll(times int) {
	for range times {
		r.dir.Poll()
	}
}

// replaceFile writes a file as a command or an editor does.
func (h *testHub) replaceFile(name, text string) {
	h.writeFile(".new", text)
	must(h.t, os.Rename(tabledir.Path(h.cfg.PeersDir, ".new"), tabledir.Path(h.cfg.PeersDir, name)))
}

func TestFilesByHandCountAtALargeHub(t *testing.T) {
	const first = "'10.99.0.2/32'"
	for name, change := range map[string]func(*testHub, *testReplica){
		"new":      func(h *testHub, _ *testReplica) { h.writeFile("by-hand", peerText(9, first)) },
		"invalid":  func(h *testHub, _ *testReplica) { h.writeFile("by-hand", "#"+peerText(9, first)) },
		"replaced": func(h *testHub, _ *testReplica) { h.replaceFile("old-7", oldSiteText(7, first)) },
		"replaced beside a new one": func(h *testHub, _ *testReplica) {
			h.replaceFile("old-7", oldSiteText(7, first))
			h.writeFile("by-hand", peerText(9, "'10.1.0.0/16'"))
		},
		"edited in place": func(h *testHub, _ *testReplica) { h.writeFile("old-99", oldSiteText(99, first)) },
		"made invalid in place": func(h *testHub, r *testReplica) {
			h.writeFile("old-7", oldSiteText(7, first)+"oops")
			r.poll(6)
		},
		"come and gone": func(h *testHub, r *testReplica) {
			h.writeFile("by-hand", peerText(9, first))
			r.poll(1)
			must(h.t, r.withLock(h.t.Context(), r.updateLeaseLog))
			must(h.t, os.Remove(tabledir.Path(h.cfg.PeersDir, "by-hand")))
			*r = *h.newReplica()
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLargeHub(t)
			token := h.invite(terms("pump", 1, "", ""))
			r := h.newSettledReplica()
			change(h, r)
			if got := r.mustJoin(t, token, 1); got != "{pump [10.99.0.3] []}" {
				t.Errorf("got %s", got)
			}
		})
	}
}

func TestOtherReplicasFollowOnlyFilesByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLargeHub(t)
		a, b := h.newSettledReplica(), h.newReplica()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go b.Watch(ctx)
		follows := func(name string) bool {
			synctest.Sleep(3 * leaseLogPoll)
			b.mu.Lock()
			defer b.mu.Unlock()
			return b.leaseLog.wasUsed(name)
		}
		if !follows("old-7") {
			t.Error("the replica has not read the old files")
		}
		a.mustJoin(t, h.invite(terms("pump", 1, "", "")), 1)
		if follows("pump") {
			t.Error("the replica has updated the lease log after another's join")
		}
		h.writeFile("by-hand", peerText(9, "'10.1.0.0/16'"))
		if !follows("by-hand") {
			t.Error("the replica has not recorded a file that was added by hand")
		}
	})
}

// Other processes write these files while a join waits for the lock.
func TestReadingCatchesUp(t *testing.T) {
	h := newLargeHub(t)
	r := readPeers(h.cfg.PeersDir, reading{})
	h.writeFile("old-99", "") // This edit in place shows whether the file has been checked.
	h.writeFile("new", peerText(9, "'10.1.0.0/16'"))
	r = r.withNewFiles(h.cfg.PeersDir)
	if len(r.files["new"].keys) != 1 || r.files["old-99"].guessed {
		t.Error("the new file has not been read alone")
	}
	h.replaceFile("old-7", oldSiteText(7, "'10.2.0.0/16'"))
	h.writeFile("newer", peerText(8, "'10.3.0.0/16'"))
	r = r.withNewFiles(h.cfg.PeersDir)
	if len(r.files["old-7"].prefixes) != 2 {
		t.Error("a new file has hidden a replaced one")
	}
}

// The file exists only between two polls, so the gateway never learns of it.
func TestBriefFileDoesNotKeepItsKey(t *testing.T) {
	h := newLargeHub(t)
	r := h.newSettledReplica()
	h.writeFile("brief", peerText(9, "'10.1.0.0/16'"))
	r.mustJoin(t, h.invite(terms("pump", 1, "", "")), 1)
	must(t, os.Remove(tabledir.Path(h.cfg.PeersDir, "brief")))
	r.mustJoin(t, h.invite(terms("plant", 1, "", "")), 9)
}
