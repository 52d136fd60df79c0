package enrol

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/tunnel"
)

// A testSite has joined a hub over loopback.
type testSite struct {
	*testHub
	JoinOptions
}

func newSite(t *testing.T) *testSite {
	h := newHub(t)
	s := &testSite{h, h.listen(h.server.Handle)}
	s.join()
	return s
}

// join returns the changes that Join reports.
func (s *testSite) join() (changes string) {
	s.t.Helper()
	before, _ := os.ReadFile(s.Config)
	s.Updated = func(previous string, all []string) {
		changes = fmt.Sprint(all)
		if readText(s.t, previous) != string(before) {
			s.t.Errorf("%s is not the previous file", previous)
		}
	}
	_, created, err := Join(s.t.Context(), s.JoinOptions)
	must(s.t, err)
	if created != (before == nil) {
		s.t.Errorf("created is %v", created)
	}
	return changes
}

func (s *testSite) edit(pairs ...string) string {
	text := strings.NewReplacer(pairs...).Replace(readText(s.t, s.Config))
	must(s.t, os.WriteFile(s.Config, []byte(text), 0o644))
	return text
}

// reinvite removes the site, and returns its previous token.
func (s *testSite) reinvite() (previous Token) {
	s.peers = nil
	previous, s.Token = s.Token, s.invite(terms("plant", 1, "10.1.0.0/16", ""))
	return previous
}

func TestRejoinKeepsEdits(t *testing.T) {
	s := newSite(t)
	s.edit("\n[tun]\n", "profile = 'metered' # by hand\n[tun]\nmtu = 1300\n", `"10.2.0.0/24"]`, "\n  '10.7.0.0/24', # archive\n]")
	s.Attached = prefixes("10.99.0.2/32") // The gateway is running.
	first := s.reinvite()
	want := strings.NewReplacer("10.99.0.2", "10.99.0.3", "'10.7.0.0/24'", `'10.7.0.0/24', "10.2.0.0/24"`).Replace(readText(t, s.Config))
	if changes := s.join(); changes != "[address is now 10.99.0.3/32 instead of 10.99.0.2/32 allowed now also has 10.2.0.0/24]" {
		t.Errorf("the changes are %s", changes)
	}
	if changes := s.join(); changes != "" {
		t.Errorf("repeating it changes %s", changes)
	}
	s.Token = first
	_, _, err := Join(t.Context(), s.JoinOptions)
	wantError(t, err, "already belongs to the peer plant")
	if readText(t, s.Config) != want {
		t.Errorf("the site has:\n%s\nwant:\n%s", readText(t, s.Config), want)
	}
}

func readFacts(t *testing.T, configFile string) configedit.JoinFacts {
	t.Helper()
	facts, err := configedit.ReadJoinFacts(configFile)
	must(t, err)
	return facts
}

// Doctor tells the user to delete a damaged file, and to join again.
func TestJoinRestoresItsFacts(t *testing.T) {
	s := newSite(t)
	text, want := readText(t, s.Config), readFacts(t, s.Config)
	if strings.Contains(text, want.Invitation) {
		t.Errorf("the configuration repeats the facts:\n%s", text)
	}
	for _, token := range []Token{s.Token, {}} {
		must(t, os.Remove(configedit.JoinFactsPath(s.Config)))
		s.Token = token
		changes := s.join()
		got := readFacts(t, s.Config)
		if changes != "" || got.Name != want.Name || fmt.Sprint(got.Invited()) != fmt.Sprint(want.Invited()) {
			t.Errorf("got %+v with the changes %q, want %+v and none", got, changes, want)
		}
	}
}

func TestRejoinWithANewKey(t *testing.T) {
	s := newSite(t)
	s.Token, s.Attached = s.replacement(), prefixes("10.99.0.2/32")
	path := filepath.Join(filepath.Dir(s.Config), keyName)
	must(t, os.Remove(path))
	if changes := s.join(); changes != "" {
		t.Errorf("the changes are %s", changes)
	}
	key, err := tunnel.LoadKey(path)
	must(t, err)
	if facts := readFacts(t, s.Config); facts.Invitation != s.Token.ID() || facts.Key != keyID(key) {
		t.Errorf("the facts are %+v, want the new token and key", facts)
	}
	if s.NameOf(key.Fingerprint()) != "plant" {
		t.Errorf("the hub has %v", s.peers)
	}
}

func TestRejoinAHubWithANewKey(t *testing.T) {
	s := newSite(t)
	s.edit(s.Token.Hub.String(), keyOf(7))
	s.reinvite()
	if changes := s.join(); !strings.Contains(changes, "fingerprint is now "+s.Token.Hub.String()) || strings.Contains(readText(t, s.Config), keyOf(7)) {
		t.Errorf("the changes are %s", changes)
	}
}

func TestRejoinAHubThatHasMovedTheSite(t *testing.T) {
	s := newSite(t)
	const first = "gw1.example.net:4747"
	s.edit(s.Token.Hub.String(), keyOf(7), s.Token.Endpoint, first)
	local := sha256.Sum256([]byte("hub " + first + " " + keyOf(7)))
	moved := fmt.Sprintf(`{"version":1,"hubs":[{"name":"hub","fingerprint":["%v"],"endpoint":%q}]}`, s.Token.Hub, s.Token.Endpoint)
	record := fmt.Appendf(nil, `{"version":1,"local":"%x","good":%q}`, local[:8], moved)
	must(t, os.WriteFile(filepath.Join(filepath.Dir(s.Config), "site-10.99.0.2.settings"), record, 0o644))
	s.reinvite()
	if changes := s.join(); !strings.Contains(changes, "instead of "+first) || !strings.Contains(changes, "instead of "+keyOf(7)) {
		t.Errorf("the changes are %s", changes)
	}
}

func TestRejoinAHubThatWasRestoredToItsOldKey(t *testing.T) {
	s := newSite(t)
	local := sha256.Sum256(fmt.Appendf(nil, "hub %s %v", s.Token.Endpoint, s.Token.Hub))
	rotated := fmt.Sprintf(`{"version":1,"hubs":[{"name":"hub","fingerprint":[%q],"endpoint":%q}]}`, keyOf(7), s.Token.Endpoint)
	record := fmt.Appendf(nil, `{"version":1,"local":"%x","good":%q}`, local[:8], rotated)
	must(t, os.WriteFile(filepath.Join(filepath.Dir(s.Config), "site-10.99.0.2.settings"), record, 0o644))
	s.Token, s.Attached = s.replacement(), prefixes("10.99.0.2/32")
	must(t, os.Remove(filepath.Join(filepath.Dir(s.Config), keyName)))
	s.join()
	if hubs := currentHubs(s.Config); !pins(&hubs[0], s.Token) {
		t.Errorf("the site expects %v", hubs[0].Fingerprint)
	}
}

func TestRejoinLeavesOtherFilesAlone(t *testing.T) {
	s := newSite(t)
	// Join has named the interface if this host runs a gateway of its own.
	text := s.edit(layoutOf(s.Config).renderTUN(), layout{}.renderTUN())
	s.Token = s.invite(terms("other", 1, "", ""))
	_, _, err := Join(t.Context(), s.JoinOptions)
	wantError(t, err, "already belongs to the peer plant")
	if readText(t, s.Config) != text {
		t.Error("a refused join has changed the file")
	}
	s.peers = nil
	for want, pairs := range map[string][]string{
		"it is invalid":           {"[tun]", "[tun"},
		"does not use the key":    {`"key"`, `"other"`},
		"it is for another hub":   {s.Token.Hub.String(), keyOf(7), s.Token.Endpoint, "gw2.example.net:4747"},
		"not where join wrote it": {"[tun]\naddress", "tun.address"},
	} {
		must(t, os.WriteFile(s.Config, []byte(text), 0o644))
		edited := s.edit(pairs...)
		_, _, err := Join(t.Context(), s.JoinOptions)
		wantError(t, err, want)
		if readText(t, s.Config) != edited || len(s.peers) > 0 {
			t.Errorf("%s: the file or the hub has changed", want)
		}
	}
	must(t, os.WriteFile(s.Config, []byte(text), 0o644))
	s.edit("# Written", "#")
	facts := configedit.JoinFactsPath(s.Config)
	must(t, os.Rename(facts, facts+".away"))
	_, _, err = Join(t.Context(), s.JoinOptions)
	wantError(t, err, "join did not write it")
	must(t, os.Rename(facts+".away", facts))
	s.join()
}

func TestJoinAtAnotherEndpoint(t *testing.T) {
	h := newHub(t)
	s := &testSite{h, h.listen(h.server.Handle)}
	const moved = "127.0.0.1:1"
	s.Token.Endpoint, s.Endpoint = moved, "a\"b:1"
	_, _, err := Join(t.Context(), s.JoinOptions)
	wantError(t, err, "expected the HOST:PORT")
	s.Endpoint = h.cfg.Enrol.Endpoint
	s.join()
	s.edit(s.Endpoint, moved)
	if changes := s.join(); changes != "[endpoint is now "+s.Endpoint+" instead of "+moved+"]" {
		t.Errorf("the changes are %s", changes)
	}
	cfg, err := config.Load(s.Config)
	must(t, err)
	if cfg.Peers[0].Endpoint != s.Endpoint {
		t.Errorf("the site dials %s", cfg.Peers[0].Endpoint)
	}
}

// A hub that is restored from before a join has the token unused, and may assign another address.
func TestRepeatedJoinAtARestoredHub(t *testing.T) {
	s := newSite(t)
	key, err := tunnel.ParseFingerprint(s.peers[0].Fingerprint[0])
	must(t, err)
	must(t, os.Remove(s.server.store().path(s.Token.ID(), claimFile(key, joined))))
	s.peers = nil
	if changes := s.join(); changes != "[address is now 10.99.0.3/32 instead of 10.99.0.2/32]" {
		t.Errorf("the changes are %s", changes)
	}
}
