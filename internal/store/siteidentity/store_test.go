package siteidentity_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/base/system"
	"sheaf/internal/store/siteidentity"
	"sheaf/internal/store/siteidentity/identitytest"
	"sheaf/tunnel"
)

// A testStore is a store in a temporary directory.
type testStore struct {
	siteidentity.Store
	t *testing.T
}

func newStore(t *testing.T) testStore {
	return testStore{siteidentity.StoreOf(&config.Config{PeersDir: filepath.Join(t.TempDir(), "peers")}), t}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// peer returns a peer with numbered keys.
func peer(name string, keys ...byte) *config.Peer {
	p := &config.Peer{Name: name}
	for _, key := range keys {
		p.Fingerprint = append(p.Fingerprint, tunnel.Fingerprint{key}.String())
	}
	return p
}

func (s testStore) give(p *config.Peer) siteidentity.Identity {
	return identitytest.Give(s.t, s.Store, siteidentity.Peer(p), "AWS IoT Certificate", time.Time{})
}

func (s testStore) file(key byte) string {
	return filepath.Join(string(s.Store), tunnel.Fingerprint{key}.String()+".site")
}

func (s testStore) wantCount(h siteidentity.Holder, n int) {
	s.t.Helper()
	if all, err := s.Load(h); err != nil || len(all) != n {
		s.t.Errorf("%s has %d identities, want %d; %v", h.Site, len(all), n, err)
	}
}

func TestSelect(t *testing.T) {
	s, one, two := newStore(t), peer("one", 1), peer("two", 2)
	only, first, second := s.give(one), s.give(two), s.give(two)
	for name, test := range map[string]struct {
		site   *config.Peer
		device siteidentity.Fingerprint
		want   []byte
		err    string
	}{
		"one identity, no TLS":      {site: one, want: only.Chain[0]},
		"the first of two":          {site: two, device: first.Fingerprint(), want: first.Chain[0]},
		"the second of two":         {site: two, device: second.Fingerprint(), want: second.Chain[0]},
		"two identities, no TLS":    {site: two, err: "two has 2 identities"},
		"that of another site":      {site: one, device: first.Fingerprint(), err: "not an identity of one"},
		"a later site of that name": {site: peer("one", 3), device: only.Fingerprint()},
		"during a key rotation":     {site: peer("one", 3, 1), want: only.Chain[0]},
	} {
		var got []byte
		pair, err := s.Select(test.site, test.device)
		if pair != nil {
			got = pair.Certificate[0]
		}
		if !bytes.Equal(got, test.want) || (err == nil) != (test.err == "") || !strings.Contains(fmt.Sprint(err), test.err) {
			t.Errorf("%s: wrong certificate or error: %v", name, err)
		}
	}
}

func TestFilesArePrivateToTheGatewaysUser(t *testing.T) {
	s, owner := newStore(t), os.Geteuid()
	if owner == 0 {
		owner = 65533
		must(t, os.Chown(filepath.Dir(string(s.Store)), owner, owner))
	}
	s.give(peer("plant", 1))
	for _, path := range []string{string(s.Store), s.file(1)} {
		info, err := os.Stat(path)
		must(t, err)
		if uid, _, _ := system.Owner(info); uid != owner || info.Mode()&0o077 != 0 {
			t.Errorf("%s has owner %d and mode %v", path, uid, info.Mode())
		}
	}
	must(t, os.Chmod(s.file(1), 0o644))
	if _, err := s.Select(peer("plant", 1), siteidentity.Fingerprint{}); !strings.Contains(fmt.Sprint(err), "chmod 600") {
		t.Errorf("an exposed file gives %v", err)
	}
}

func TestFormat(t *testing.T) {
	s, p := newStore(t), peer("plant", 1)
	id := s.give(p)
	must(t, os.WriteFile(s.file(1), []byte(`{"version":1,"site":"plant","identities":[{"chain":["AA=="],"key":"AA=="}]}`), 0o600))
	s.wantCount(siteidentity.Peer(p), 1)
	for text, want := range map[string]string{`{"version":2,"identities":7}`: "upgrade sheaf", `{"version":1,"ident`: "damaged", "": "damaged"} {
		must(t, os.WriteFile(s.file(1), []byte(text), 0o600))
		_, err := s.Add(siteidentity.Peer(p), []siteidentity.Identity{id})
		if after, _ := os.ReadFile(s.file(1)); !strings.Contains(fmt.Sprint(err), want) || string(after) != text {
			t.Errorf("%q was overwritten, or gives %v", text, err)
		}
	}
}

func TestConcurrentAdditionsUpToTheLimit(t *testing.T) {
	s, h := newStore(t), siteidentity.Peer(peer("plant", 1))
	var all []siteidentity.Identity
	for i := range 257 {
		all = append(all, siteidentity.Identity{Chain: [][]byte{fmt.Append(nil, i)}, Key: []byte{1}})
	}
	var writers sync.WaitGroup
	for i := range 4 {
		writers.Go(func() { s.Add(h, all[64*i:][:64]) })
	}
	writers.Wait()
	if _, err := s.Add(h, all[256:]); !strings.Contains(fmt.Sprint(err), "the limit is 256") {
		t.Errorf("one too many gives %v", err)
	}
	all[0].Key = make([]byte, 3<<20)
	if _, err := s.Add(h, all[:1]); !strings.Contains(fmt.Sprint(err), "4 MiB") {
		t.Errorf("an oversized file gives %v", err)
	}
	s.wantCount(h, 256)
}

func TestForgetSparesOtherSites(t *testing.T) {
	s := newStore(t)
	s.give(peer("plant", 1, 2))
	s.give(peer("plant", 3))
	s.give(peer("invalid", 4))
	must(t, s.Forget(siteidentity.Peer(peer("plant", 2)), []config.Peer{*peer("renamed", 3)}))
	s.wantCount(siteidentity.Peer(peer("plant", 1, 2)), 0)
	s.wantCount(siteidentity.Peer(peer("renamed", 3)), 1)
	s.wantCount(siteidentity.Peer(peer("invalid", 4)), 1)
}
