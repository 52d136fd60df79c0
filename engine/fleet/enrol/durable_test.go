package enrol

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tunnel"
)

// describeGateway describes the configuration in a directory, which must not exist without its key.
func describeGateway(dir string) string {
	cfg, err := config.Load(filepath.Join(dir, "etc/sheaf.toml"))
	if errors.Is(err, os.ErrNotExist) {
		return "none"
	} else if err != nil {
		return err.Error()
	}
	key, err := tunnel.LoadKey(cfg.Key)
	_, dirErr := os.Stat(cfg.PeersDir)
	return fmt.Sprint(key.Fingerprint(), err, dirErr == nil, durabletest.Content("etc/sheaf.toml")(dir))
}

func TestHubSurvivesAPowerFailure(t *testing.T) {
	o := hubOptions(t)
	disk := durabletest.Watch(t, filepath.Dir(filepath.Dir(o.Config)))
	disk.Check(func() error { _, err := Init(o); return err }, describeGateway)
	h := newHubWith(t, o)
	storeIn := func(dir string) Store { return Store(filepath.Join(dir, "etc/invitations")) }
	invitations := func(dir string) (text string) {
		all, err := storeIn(dir).List()
		for _, e := range all {
			text += fmt.Sprintln(e.ID, e.Name, e.Used)
		}
		return fmt.Sprint(text, err)
	}

	// A token that was printed works, and its use is never given back.
	var token Token
	disk.Check(func() error { token = h.invite(factoryTerms()); return nil }, invitations)
	if _, err := storeIn(disk.Crash()).find(token.secret); err != nil {
		t.Errorf("the token is lost: %v", err)
	}
	h.onAdd = func(p config.Peer) error {
		if _, state, err := storeIn(disk.Crash()).claimOf(token.ID(), tunnel.Fingerprint{1}); state != pending || err != nil {
			t.Errorf("the peer is saved before its use: %q, %v", state, err)
		}
		return h.AddPeer(p)
	}
	disk.Check(func() error { _, err := h.request(token, 1, ""); return err }, invitations)
	if _, state, err := storeIn(disk.Crash()).claimOf(token.ID(), tunnel.Fingerprint{1}); state != joined || err != nil {
		t.Errorf("after the reply, the claim is %q, %v", state, err)
	}
	disk.Check(func() error { _, err := h.request(token, 2, ""); return err }, durabletest.Content("etc/invitations/"+leaseLogFile))
	disk.Check(func() error { _, err := h.server.store().Revoke("pump"); return err }, invitations)
}

func TestSiteSurvivesAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	h := newHub(t)
	o := h.listen(func(from netip.Addr, key tunnel.Fingerprint, message []byte) []byte {
		if saved, err := tunnel.LoadKey(filepath.Join(disk.Crash(), "etc/key")); saved.Fingerprint() != key {
			t.Errorf("the site asks before its key is on the disk: %v", err)
		}
		return h.server.Handle(from, key, message)
	})
	o.Config = filepath.Join(disk.Dir, "etc/sheaf.toml")
	disk.Check(func() error { _, _, err := Join(t.Context(), o); return err }, describeGateway)
}

func TestTruncatedConfigurationGrantsNoMore(t *testing.T) {
	o := hubOptions(t)
	text, err := o.render(layoutOf(o.Config), o.protocols())
	must(t, err)
	whole, err := config.Parse(text)
	must(t, err)
	for n := range text {
		if cut, err := config.Parse(text[:n]); err == nil && cut.Enrol != nil && !slices.Equal(cut.Enrol.Reach, whole.Enrol.Reach) {
			t.Fatalf("new sites reach %q with:\n%s", cut.Enrol.Reach, text[:n])
		}
	}
}
