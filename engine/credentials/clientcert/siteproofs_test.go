package clientcert

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

func client(i int) Client {
	return Client{Server: "broker.test:8883", Address: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})}
}

// chain returns a distinct chain of the given size.
func chain(i, size int) [][]byte {
	return [][]byte{binary.BigEndian.AppendUint32(nil, uint32(i)), make([]byte, size-4)}
}

func has(s *SiteProofs, chain [][]byte) bool { return s.Find(IDOf(chain)) != nil }

// A hub has a store that can be opened again, and its log.
type hub struct {
	*ProofStore
	dir string
	log bytes.Buffer
}

func newHub(t *testing.T) *hub {
	h := &hub{dir: filepath.Join(t.TempDir(), "sheaf.proofs")}
	h.start()
	return h
}

func (h *hub) start() {
	h.ProofStore = NewProofStore(h.dir, slog.New(slog.NewTextHandler(&h.log, nil)))
}

func (h *hub) restart() {
	h.Save()
	h.start()
}

func (h *hub) site(keys ...string) *SiteProofs { return h.Follow(nil, keys) }

func (h *hub) files() []string {
	all, _ := filepath.Glob(filepath.Join(h.dir, "*"))
	return all
}

func TestProofSurvivesARestartAndBelongsToItsSite(t *testing.T) {
	h, pump := newHub(t), chain(1, 8)
	_ = h.site("a", "next").Prove(client(1), pump)
	h.restart()
	own, other := h.site("next", "a"), h.site("b")
	if !has(own, pump) || !own.Expects(client(1)) || own.Expects(client(2)) || has(other, pump) || other.Expects(client(1)) {
		t.Error("a proof is lost, or serves another site or client")
	}
}

func TestProofsEndWithTheSitesKeys(t *testing.T) {
	for name, keys := range map[string][]string{"removed": nil, "replaced": {"b"}} {
		h, pump := newHub(t), chain(1, 8)
		old := h.site("a")
		_ = old.Prove(client(1), pump)
		h.Save()
		if h.Follow(old, []string{"a"}) != old || len(h.files()) != 1 {
			t.Fatalf("an unchanged site has the files %q", h.files())
		}
		next := h.Follow(old, keys)
		_ = old.Prove(client(1), pump) // A handshake was under way.
		h.Save()
		if has(old, pump) || next != nil && has(next, pump) || has(h.site("a"), pump) || len(h.files()) > 0 {
			t.Errorf("%s: the proof is still there, with the files %q", name, h.files())
		}
	}
}

func TestSweepDeletesTheProofsOfSitesThatAreGone(t *testing.T) {
	h, pump := newHub(t), chain(1, 8)
	_ = h.site("a").Prove(client(1), pump)
	_ = h.site("b").Prove(client(1), pump)
	h.restart()
	kept := h.site("a")
	h.Sweep()
	if !has(kept, pump) || has(h.site("b"), pump) {
		t.Errorf("the files are %q", h.files())
	}
}

const version1 = `{"version":1,"chains":[["AAAAAQ==","AAAAAA=="]],"clients":[{"server":"broker.test:8883","address":"10.1.0.1"}]}`

func TestStoredFormat(t *testing.T) {
	h := newHub(t)
	_ = h.site("a").Prove(client(1), chain(1, 8))
	h.Save()
	path := filepath.Join(h.dir, "ca978112ca1bbdcafac231b39a23dc4d.json")
	if text, err := os.ReadFile(path); string(text) != version1 {
		t.Fatalf("the file has %s: %v", text, err)
	}
	for text, want := range map[string]string{version1: "", `{"version":2,"chains":7}`: "version 2 needs a newer sheaf", version1[:40]: "unexpected end"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		h.log.Reset()
		h.start()
		if isRead := has(h.site("a"), chain(1, 8)); isRead != (want == "") || !strings.Contains(h.log.String(), want) {
			t.Errorf("%s is read: %v, and the log has %q", text, isRead, &h.log)
		}
	}
}

func TestFailedWriteIsRepeated(t *testing.T) {
	h := newHub(t)
	site := h.site("a")
	_ = site.Prove(client(1), chain(1, 8))
	if err := os.WriteFile(h.dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.Save()
	h.Save()
	_ = os.Remove(h.dir)
	h.restart()
	if !has(h.site("a"), chain(1, 8)) || strings.Count(h.log.String(), "cannot store") != 1 {
		t.Errorf("the proof is lost, or the log has %q", &h.log)
	}
}

func TestWhenASiteMayEndAClientsTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, renewed := NewProofStore("", nil).Follow(nil, []string{"a"}), client(1), chain(2, 8)
		wantAfter := func(what string, wait time.Duration) {
			t.Helper()
			time.Sleep(wait - time.Nanosecond)
			before := s.Expects(c)
			time.Sleep(time.Nanosecond)
			if before || !s.Expects(c) {
				t.Errorf("%s: just before %v: %v, and then: %v", what, wait, before, s.Expects(c))
			}
		}
		_ = s.Prove(c, nil)
		wantAfter("a new client", settleTime)
		_ = s.Prove(c, chain(1, 8))
		time.Sleep(time.Second)
		_ = s.Prove(c, chain(1, 8))
		wantAfter("a new certificate", settleTime-time.Second)

		for _, step := range []struct{ pause, want time.Duration }{
			{0, minAwait}, {time.Hour - minAwait, awaitFactor * time.Hour}, {maxAwait, maxAwait},
		} {
			time.Sleep(step.pause)
			s.Await(c, IDOf(renewed))
			_ = s.Prove(c, chain(1, 8))
			wantAfter("a reported certificate that stays away", step.want)
		}
		for what, end := range map[string]func(){
			"dismissed with all others": s.DismissAll,
			"proved":                    func() { _ = s.Prove(c, renewed) }, "dismissed": func() { s.Dismiss(IDOf(renewed)) },
		} {
			s.Await(c, IDOf(renewed))
			_ = s.Prove(c, nil)
			end()
			wantAfter("a reported certificate that is "+what, settleTime)
		}
	})
}

func TestBounds(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for _, size := range []int{8, maxChain} {
		h := newHub(t)
		s, room := h.site("a"), maxBytes/max(size, minCost)
		if err := s.Prove(client(0), chain(0, maxChain+1)); err != errLongChain {
			t.Errorf("a longer chain gives %v", err)
		}
		for i := range maxClients {
			_ = s.Prove(Client{Server: strings.Repeat("n", 259), Address: client(i).Address}, chain(i%room, size))
		}
		has(s, chain(0, size))
		_ = s.Prove(client(0), nil)
		h.restart()
		s = h.site("a")
		if !s.Expects(client(0)) || len(s.chains) != room || len(s.clients) != maxClients {
			t.Fatalf("at the bounds, %d chains and %d clients are kept: %s", len(s.chains), len(s.clients), &h.log)
		}
		_ = s.Prove(client(0), chain(room, size))
		if len(s.chains) != room || !has(s, chain(0, size)) || has(s, chain(1, size)) {
			t.Errorf("past the bound, %d chains are kept, or the wrong one is evicted", len(s.chains))
		}
		for i := range maxAwaited + 1 {
			s.Await(client(0), IDOf(chain(i, 9)))
		}
		if len(s.awaited) != maxAwaited {
			t.Errorf("%d certificates are awaited", len(s.awaited))
		}
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte(version1))
	f.Add([]byte(`{"version":1,"chains":[[],[""]],"clients":[{}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if r, err := parseRecord(text); err == nil && r.Version != recordVersion {
			t.Errorf("format %d is accepted", r.Version)
		}
	})
}
