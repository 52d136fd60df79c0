package siteidentity_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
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
	p := &config.Peer{Name: name, Allowed: config.Prefixes{{Prefix: netip.PrefixFrom(gateway, 32)}}}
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
	strict := func(p *config.Peer) *config.Peer {
		changed := *p
		changed.StrictIdentities = true
		return &changed
	}
	for name, test := range map[string]struct {
		site        *config.Peer
		device      siteidentity.Fingerprint
		want        []byte
		err, reason string
	}{
		"one identity, no TLS":      {site: one, want: only.Chain[0]},
		"the first of two":          {site: two, device: first.Fingerprint(), want: first.Chain[0]},
		"the second of two":         {site: two, device: second.Fingerprint(), want: second.Chain[0]},
		"two identities, no TLS":    {site: two, err: "two has 2 identities"},
		"that of another site":      {site: one, device: first.Fingerprint(), err: "not an identity of one"},
		"a later site of that name": {site: peer("one", 3), device: only.Fingerprint(), reason: "not an identity of one"},
		"no identity, no TLS":       {site: peer("none", 3), reason: "none has no identity"},
		"strict, its own":           {site: strict(one), device: only.Fingerprint(), want: only.Chain[0]},
		"strict, one, no TLS":       {site: strict(one), reason: "presented no certificate"},
		"strict, two, no TLS":       {site: strict(two), reason: "presented no certificate"},
		"strict, another site's":    {site: strict(one), device: first.Fingerprint(), reason: "not an identity of one"},
		"during a key rotation":     {site: peer("one", 3, 1), want: only.Chain[0]},
	} {
		var got []byte
		choice, err := s.Select(test.site, gateway, test.device)
		if choice.Certificate != nil {
			got = choice.Certificate.Certificate[0]
		}
		if (choice.Reason == "") != (test.reason == "") || !strings.Contains(choice.Reason, test.reason) {
			t.Errorf("%s: the reason is %q", name, choice.Reason)
		}
		if cause := cmp.Or(err, choice.Cause()); cause != nil {
			if text := advice.Of(cause); strings.Contains(text.Words, "identity list") != (len(text.Commands) == 1) {
				t.Errorf("%s: %q has the commands %v", name, text, text.Commands)
			}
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
	if _, err := s.Select(peer("plant", 1), gateway, siteidentity.Fingerprint{}); !strings.Contains(fmt.Sprint(err), "chmod 600") {
		t.Errorf("an exposed file gives %v", err)
	}
}

func TestFormat(t *testing.T) {
	s, p := newStore(t), peer("plant", 1)
	id := s.give(p)
	must(t, os.WriteFile(s.file(1), []byte(`{"version":1,"site":"plant","identities":[{"chain":["AA=="],"key":"AA=="}]}`), 0o600))
	s.wantCount(siteidentity.Peer(p), 1)
	if _, err := s.Select(p, gateway, siteidentity.Fingerprint{}); !strings.Contains(fmt.Sprint(err), "is damaged") {
		t.Errorf("an invalid key gives %v", err)
	}
	for text, want := range map[string]string{
		`{"version":2,"identities":7}`:  "version 2 needs a newer sheaf",
		`{"version":1,"ident`:           "damaged",
		"":                              "damaged",
		`{"version":1,"identities":[]}`: "damaged",
		`{"version":1,"identities":[{"chain":["AA=="]}]}`:                       "damaged",
		`{"identities":[{"chain":["AA=="],"key":"AA=="}]}`:                      "damaged",
		`{"version":1,"site":7,"identities":[{"chain":["AA=="],"key":"AA=="}]}`: "damaged",
	} {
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

func TestForgetFindsASiteByItsKey(t *testing.T) {
	s := newStore(t)
	s.give(peer("earlier name", 1))
	for _, key := range []byte{2, 3} {
		must(t, os.WriteFile(s.file(key), []byte("damaged"), 0o600))
	}
	must(t, s.Forget(siteidentity.Peer(peer("", 1, 2)), nil))
	if left, _ := filepath.Glob(filepath.Join(string(s.Store), "*")); len(left) != 1 || left[0] != s.file(3) {
		t.Errorf("the store keeps %q", left)
	}
}

func TestUpdateChangesAllOrNothing(t *testing.T) {
	s, p := newStore(t), peer("plant", 1, 2)
	h, first := siteidentity.Peer(p), s.give(p)
	if total, err := s.Add(h, []siteidentity.Identity{first, s.give(peer("other", 3))}); len(total) != 2 || err != nil {
		t.Errorf("the site has %d identities: %v", len(total), err)
	}
	for _, want := range []error{errors.New("no such identity"), nil} {
		s.wantCount(h, 2)
		if err := s.Update(h, func([]siteidentity.Identity) ([]siteidentity.Identity, error) { return nil, want }); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	s.wantCount(h, 0)
}

func TestDelete(t *testing.T) {
	s, h := newStore(t), siteidentity.Peer(peer("plant", 1, 2))
	s.give(peer("plant", 2))
	must(t, s.Delete(h))
	s.wantCount(h, 0)

	// A key that is still on the disk must not be reported as deleted.
	must(t, os.MkdirAll(filepath.Join(s.file(1), "inside"), 0o700))
	if _, err := s.Load(h); !strings.Contains(fmt.Sprint(err), "not a regular file") || s.Delete(h) == nil {
		t.Errorf("a directory in place of the file was deleted, or gives %v", err)
	}
}

func TestEnrolMovesIdentitiesOnlyToASiteThatIsAdmitted(t *testing.T) {
	s, joining, replaced := newStore(t), peer("plant", 1), peer("plant", 2)
	site, invited := siteidentity.Peer(joining), siteidentity.Invitation("0a", "plant", time.Now().Add(time.Hour))
	sources := []siteidentity.Holder{siteidentity.Invitation("0b", "plant", time.Time{}), invited, siteidentity.Peer(replaced)}
	want := identitytest.Give(t, s.Store, invited, "device", time.Time{})
	s.give(replaced)
	for _, failure := range []error{errors.New("the disk is full"), nil} {
		s.wantCount(site, 0)
		s.wantCount(invited, 1)
		s.wantCount(siteidentity.Peer(replaced), 1)
		s.give(joining)
		err := s.Enrol(site, sources, func() error {
			if all, _ := s.Load(site); len(all) != 1 || all[0].Fingerprint() != want.Fingerprint() {
				t.Errorf("the site is admitted with %v", all)
			}
			return failure
		})
		if !errors.Is(err, failure) {
			t.Errorf("got %v, want %v", err, failure)
		}
	}
	s.wantCount(site, 1)
	for _, source := range sources {
		s.wantCount(source, 0)
	}

	must(t, os.WriteFile(s.file(2), []byte("damaged"), 0o600))
	if err := s.Enrol(site, sources, func() error { return nil }); err == nil {
		t.Error("a site was admitted without the identities of a damaged file")
	}
	s.wantCount(site, 1)
}

func TestGatewayWithoutPeerDirectoryHasNoStore(t *testing.T) {
	s, p := testStore{siteidentity.StoreOf(new(config.Config)), t}, peer("plant", 1)
	h, isAdmitted := siteidentity.Peer(p), false
	t.Chdir(t.TempDir())
	must(t, os.WriteFile(s.file(1), []byte("a file of the working directory"), 0o600))
	s.wantCount(h, 0)
	must(t, s.Delete(h))
	must(t, s.Enrol(h, nil, func() error { isAdmitted = true; return nil }))
	_, missing := os.Stat(s.file(1))
	if _, err := s.Add(h, nil); !strings.Contains(fmt.Sprint(err), "peers_dir is not set") || !isAdmitted || missing != nil {
		t.Errorf("adding gives %v; admitted: %v; the other file: %v", err, isAdmitted, missing)
	}
}

func TestUpstreamsThatGetTheIdentities(t *testing.T) {
	for i, u := range []config.Upstream{{}, {Plaintext: true}, {Certificate: "client.crt"}, {Identities: "devices"}} {
		if siteidentity.AppliesTo(u) != (i == 0) {
			t.Errorf("wrong for %+v", u)
		}
	}
}
