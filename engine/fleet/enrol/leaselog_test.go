package enrol

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/cidr"
	"sheaf/tunnel"
)

func factoryTerms() Invitation { return terms("pump", 9, "192.168.1.0/24", "10.128.0.0/16") }

// writeFile puts a file into the peer directory without applying it.
func (h *testHub) writeFile(name, text string) {
	h.t.Helper()
	must(h.t, os.WriteFile(tabledir.Path(h.cfg.PeersDir, name), []byte(text), 0o644))
}

func peerText(key byte, allowed string) string {
	return fmt.Sprintf("allowed = [%s]\nfingerprint = %q\n", allowed, tunnel.Fingerprint{key})
}

func (h *testHub) leaseLogPath() string { return filepath.Join(h.cfg.Enrol.Directory, leaseLogFile) }

func TestRemovedSiteLeavesNothingToInherit(t *testing.T) {
	h := newHub(t)
	first := h.invite(factoryTerms())
	h.wantJoin(first, 1, "{pump-1 [10.99.0.2] [10.128.0.0/24]}")
	h.peers = nil
	h.wantJoin(first, 2, "{pump-2 [10.99.0.3] [10.128.1.0/24]}")
	h.peers = nil
	_, err := h.server.store().Revoke("pump") // Now only the lease log knows of both sites.
	must(t, err)
	h.restart()
	h.wantJoin(h.invite(factoryTerms()), 3, "{pump-3 [10.99.0.4] [10.128.2.0/24]}")
}

func TestEveryPeerFileKeepsWhatItNames(t *testing.T) {
	valid := peerText(9, `"10.128.0.0/24", "10.99.0.2"`)
	for name, text := range map[string]string{
		"not applied":   valid,
		"unknown key":   valid + `raech = ["10.128.0.0/16", "10.99.0.3"]`,
		"misspelt":      strings.Replace(valid, "allowed", "alowed", 1) + `reach = ["10.0.0.0/8"]`,
		"syntax":        "allowed = [\n\"10.128.0.0/24\"\n10.99.0.2\n",
		"later version": "version = 3\n" + valid,
		"commented out": "#" + strings.ReplaceAll(valid, "\n", "\n#"),
		"too large":     valid + strings.Repeat("x", config.MaxPeerFileSize),
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub(t)
			h.writeFile("pump-1", text)
			h.wantJoin(h.invite(factoryTerms()), 1, "{pump-2 [10.99.0.3] [10.128.1.0/24]}")
		})
	}
}

func TestNothingInThePeerDirectoryBlocksJoins(t *testing.T) {
	h := newHub(t)
	path := func(name string) string { return tabledir.Path(h.cfg.PeersDir, name) }
	h.writeFile("pump-1", "")
	must(t, errors.Join(os.Mkdir(path("pump-2"), 0o755), os.Symlink("missing", path("pump-3")), os.Symlink("pump-4.toml", path("pump-4"))))
	h.writeFile("exit", peerText(8, `"0.0.0.0/0", "10.98.0.0/15"`))
	h.peers = []config.Peer{{Name: "exit", Fingerprint: config.Fingerprints{""}, Allowed: config.Prefixes{{Prefix: netip.MustParsePrefix("0.0.0.0/0")}}}}
	token := h.invite(factoryTerms())
	h.wantJoin(token, 1, "{pump-5 [10.99.0.2] [10.128.0.0/24]}")
	h.wantJoin(h.invite(terms("plant", 1, "10.1.0.0/16", "")), 2, "{plant [10.99.0.3] []}")
	_, err := h.request(token, 3, "1")
	wantError(t, err, "sheaf peer remove pump-1")
	h.wantRefusal(token, 8, "peer exit, whose file on the hub is not in effect")
	must(t, os.RemoveAll(h.cfg.PeersDir))
	h.wantJoin(token, 3, "{pump-2 [10.99.0.4] [10.128.1.0/24]}")
}

// smallHub returns a hub whose pool has room for one site.
func smallHub(t *testing.T) *testHub {
	o := hubOptions(t)
	o.Pool = prefixes("10.99.0.0/30")
	return newHubWith(t, o)
}

// watch runs the hub's watcher until the test ends.
func (h *testHub) watch() {
	ctx, stop := context.WithCancel(h.t.Context())
	h.t.Cleanup(stop)
	go h.server.Watch(ctx)
	synctest.Wait()
}

func TestFullPoolIsReusedAfterADay(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	synctest.Test(t, func(t *testing.T) {
		h := smallHub(t)
		h.writeFile("by-hand", peerText(9, `"10.99.0.2"`))
		h.watch()
		h.writeFile("by-hand", "\x00")
		time.Sleep(2 * quarantine)
		inv := terms("pump", 2, "", "")
		inv.Expires = inv.Expires.Add(quarantine)
		token := h.invite(inv)
		h.wantRefusal(token, 1, "no tunnel address is left")
		synctest.Wait()
		must(t, os.Remove(tabledir.Path(h.cfg.PeersDir, "by-hand")))
		must(t, os.Chtimes(h.cfg.PeersDir, time.Now(), time.Now()))
		time.Sleep(leaseLogPoll + quarantine - 1)
		h.wantRefusal(token, 1, "a day after its removal")
		time.Sleep(time.Nanosecond)
		h.wantJoin(token, 1, "{pump-1 [10.99.0.2] []}")
	})
}

func TestReplacementNeedNotWait(t *testing.T) {
	h := smallHub(t)
	h.wantJoin(h.invite(terms("plant", 1, "10.1.0.0/16", "")), 1, "{plant [10.99.0.2] []}")
	h.peers = nil
	h.wantJoin(h.invite(terms("plant", 1, "10.1.0.0/16", "")), 2, "{plant [10.99.0.2] []}")
}

func TestOtherHubsKeepTheirAddresses(t *testing.T) {
	h := newHub(t)
	h.cfg.Enrol.Hubs = []config.EnrolHub{{Name: "second", Fingerprint: config.Fingerprints{tunnel.Fingerprint{9}.String()}, Endpoint: "gw2.example.net:4747"}}
	h.wantJoin(h.invite(terms("a", 1, "", "")), 1, "{a [10.99.0.3] []}")
	h.cfg.Enrol.Routes = append(h.cfg.Enrol.Routes, config.Prefix{Prefix: netip.MustParsePrefix("10.99.0.4/32")})
	h.wantJoin(h.invite(terms("b", 1, "", "")), 2, "{b [10.99.0.5] []}")
}

func TestUnreadableStateRefusesForNow(t *testing.T) {
	for name, spoil := range map[string]func(*testHub) string{
		"truncated lease log": func(h *testHub) string {
			must(t, os.WriteFile(h.leaseLogPath(), []byte(`{"version":1,"data":{"names":{}`), 0o600))
			return h.leaseLogPath()
		},
		"later lease log": func(h *testHub) string {
			must(t, os.WriteFile(h.leaseLogPath(), []byte(`{"version":2,"data":{}}`), 0o600))
			return h.leaseLogPath()
		},
		"peer directory": func(h *testHub) string {
			must(t, errors.Join(os.Remove(h.cfg.PeersDir), os.WriteFile(h.cfg.PeersDir, nil, 0o600)))
			return h.cfg.PeersDir
		},
		"peer file": func(h *testHub) string { // Not even root can follow this link.
			path := tabledir.Path(h.cfg.PeersDir, "a")
			must(t, os.Symlink(strings.Repeat("x", 300), path))
			return path
		},
	} {
		h := newHub(t)
		token := h.invite(terms("plant", 1, "", ""))
		path := spoil(h)
		for range failureBurst + 1 {
			_, err := h.request(token, 1, "")
			if refusal, _ := errors.AsType[*Refusal](err); refusal == nil || !refusal.Temporary || len(h.peers) > 0 {
				t.Fatalf("%s: got %v", name, err)
			}
		}
		must(t, os.Remove(path))
		h.wantJoin(token, 1, "{plant [10.99.0.2] []}")
	}
}

func TestLeaseLogVersion1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored = `{"version":1,"data":{"names":{"a":{},"pump-1":{"released":"1999-12-31T23:00:00Z"}},` +
			`"prefixes":{"10.99.0.2/32":{"peer":"pump-1","released":"1999-12-31T23:00:00Z"},"10.99.0.3/32":{"peer":"a"}}}}` + "\n"
		h := newHub(t)
		token := h.invite(terms("pump", 2, "", ""))
		must(t, os.WriteFile(h.leaseLogPath(), []byte(stored), 0o600))
		h.writeFile("a", "")
		must(t, h.server.updateLeaseLog())
		if b, _ := marshalRecord(h.server.leaseLog.assigned); string(b) != stored {
			t.Errorf("the lease log became %s", b)
		}
		h.wantJoin(token, 1, "{pump-2 [10.99.0.4] []}")
	})
}

func TestReleasedEntriesAreBounded(t *testing.T) {
	now, entries := time.Unix(1e9, 0), map[int]tenure{-1: {}}
	for i := range maxReleased {
		entries[i] = tenure{Released: now.Add(-time.Duration(1+i) * time.Second)}
	}
	never := func(int, tenure) bool { return false }
	if follow(entries, map[int]tenure{-1: {}}, now, never) {
		t.Error("a lease log at its limit has changed")
	}
	follow(entries, nil, now, never)
	if _, hasOldest := entries[maxReleased-1]; hasOldest || len(entries) != maxReleased {
		t.Errorf("%d entries are left, with the oldest: %v", len(entries), hasOldest)
	}
}

func TestFirstFree(t *testing.T) {
	r, pool := rand.New(rand.NewPCG(1, 2)), netip.MustParsePrefix("255.255.255.192/26")
	for range 2000 {
		var taken []netip.Prefix
		for range r.IntN(12) {
			taken = append(taken, netip.PrefixFrom(netip.AddrFrom4([4]byte{255, 255, 255, byte(160 + r.IntN(96))}), 32-r.IntN(1+r.IntN(8))).Masked())
		}
		want := netip.PrefixFrom(pool.Addr(), 26+r.IntN(7))
		got, ok := firstFree(pool, want.Bits(), taken)
		for want.IsValid() && slices.ContainsFunc(taken, want.Overlaps) {
			want = netip.PrefixFrom(cidr.Last(want).Next(), want.Bits())
		}
		if ok != want.IsValid() || ok && got != want {
			t.Fatalf("beside %v: got %v, want %v", taken, got, want)
		}
	}
}

func FuzzHolding(f *testing.F) {
	f.Add([]byte(peerText(1, `"10.1.0.0/16"`)))
	f.Add([]byte("allowed = [10.1.0.1/16, fd00::1\nreach = "))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, p := range parseHolding("a", text).prefixes {
			if !p.IsValid() || p != p.Masked() {
				t.Errorf("got the prefix %v", p)
			}
		}
	})
}
