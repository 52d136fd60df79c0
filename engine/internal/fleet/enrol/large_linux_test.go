package enrol

import (
	"fmt"
	"os"
	"testing"

	"sheaf/engine/internal/host/tabledir"
	"sheaf/tunnel"
)

// oldSites is more than the number of files that a gateway checks at every change.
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
	must(h.t, r.followFiles(h.t.Context()))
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
		"made invalid in place": func(h *testHub, r *testReplica) {
			h.writeFile("old-7", oldSiteText(7, first)+"oops")
			r.poll(6)
		},
		"come and gone": func(h *testHub, r *testReplica) {
			h.writeFile("by-hand", peerText(9, first))
			r.poll(1)
			must(h.t, r.followFiles(h.t.Context()))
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

func TestJoinChecksNoOldFileAtALargeHub(t *testing.T) {
	h := newLargeHub(t)
	token := h.invite(terms("pump", 2, "", ""))
	a, b := h.newSettledReplica(), h.newSettledReplica()
	// This edit in place shows who has checked the file. The sweep reaches it last.
	h.writeFile("old-99", "")
	a.mustJoin(t, token, 1)
	b.poll(1)
	must(t, b.followFiles(t.Context()))
	if _, hasDecoded := b.leaseLog.assigned.Names["pump-1"]; hasDecoded {
		t.Error("the other replica has decoded the lease log after the join")
	}
	if got := b.mustJoin(t, token, 2); got != "{pump-2 [10.99.0.3] []}" {
		t.Errorf("got %s", got)
	}
	if a.leaseLog.files["old-99"].guessed || b.leaseLog.files["old-99"].guessed {
		t.Error("a replica has checked an old file")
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
