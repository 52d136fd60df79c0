package settings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/durable/durabletest"
	"sheaf/tunnel"
)

func openSite(dir string) (*Site, error) {
	local := siteConfig(fmt.Sprintf("state_file = %q", filepath.Join(dir, "state")), "")
	return Open(local, func() Host { return Host{} }, slog.New(slog.DiscardHandler))
}

// A hublessGateway records the windows that it is given, and rejects one of them.
type hublessGateway struct {
	windows []time.Duration
	rejects time.Duration
}

func (g *hublessGateway) Hub(string) (*Link, *tunnel.Peer)                 { return nil, nil }
func (g *hublessGateway) Adopt(*config.Config, []config.Peer, Host) string { return "" }
func (g *hublessGateway) Paths(*config.Config) status.Paths                { return status.Paths{} }
func (g *hublessGateway) IsAdopting() bool                                 { return false }
func (g *hublessGateway) Reconnect()                                       {}
func (g *hublessGateway) Verify(context.Context, *config.Peer) error       { return nil }

func (g *hublessGateway) Apply(c *config.Config) error {
	g.windows = append(g.windows, c.Times().Window)
	if c.Times().Window == g.rejects {
		return errors.New("it failed halfway")
	}
	return nil
}

func TestPowerFailureLeavesSettingsThatHaveWorked(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	s := must(openSite(disk.Dir))
	s.Start(new(hublessGateway))
	read := func(dir string) string {
		s := must(openSite(dir))
		if s.Status() == nil {
			return "none"
		}
		return fmt.Sprint(s.Config().Times().Window, " ", s.Status().State)
	}
	for _, step := range []struct{ window, trying string }{{"7ms", "5ms fell-back"}, {"9ms", "7ms fell-back"}} {
		s.machine.offer(time.Now(), "a", hubDocument(fmt.Sprintf("window = %q", step.window)))
		disk.Check(s.try, read)
		if got := read(disk.Crash()); got != step.trying {
			t.Errorf("during a trial: %s, want %s", got, step.trying)
		}
		s.machine.step(time.Now(), observation{up: true})
		disk.Check(s.save, read)
		if got := read(disk.Crash()); got != step.window+" current" {
			t.Errorf("after a trial: %s", got)
		}
	}
}

// A site's storage may be flash memory, or may have become read-only.
func TestRestartDoesNotWriteTheRecordAgain(t *testing.T) {
	dir := t.TempDir()
	s := must(openSite(dir))
	s.Start(new(hublessGateway))
	s.machine.offer(time.Now(), "a", hubDocument(`window = "7ms"`))
	must(0, s.try())
	s.machine.step(time.Now(), observation{up: true})
	must(0, s.save())
	before := must(os.Stat(s.path))

	must(0, must(openSite(dir)).save())
	if !os.SameFile(before, must(os.Stat(s.path))) {
		t.Error("after a restart with the same settings, the record was replaced, want it left alone")
	}
}

func TestRefusedSettingsLeaveNothingBehind(t *testing.T) {
	for text, want := range map[string]string{`{"version":1,"window":"9ms"}`: "[9ms 5ms]", `{"version":2,"window":"9ms"}`: "[]"} {
		dir, g := t.TempDir(), &hublessGateway{rejects: 9 * time.Millisecond}
		s := must(openSite(dir))
		s.Start(g)
		s.machine.offer(time.Now(), "a", newDocument([]byte(text)))
		s.step(time.Now())
		if got := fmt.Sprint(g.windows); got != want || s.Status().State != status.SettingsRefused || must(openSite(dir)).Status() != nil {
			t.Errorf("%s: the gateway got %s, and the state is %+v", text, got, s.Status())
		}
	}
}

// recordFormat1 must open in every later release.
const recordFormat1 = `{"version":1,"local":"cdd5e4074d71e5c5","source":"192.0.2.1:1","good":"{\"version\":1,\"window\":\"7ms\"}",` +
	`"next":"{\"version\":1,\"window\":\"9ms\"}","why":"no answer"}`

func TestStoredRecords(t *testing.T) {
	for text, want := range map[string]string{
		recordFormat1:                        "7ms no answer <nil>",
		recordFormat1[:40]:                   "5ms  PATH: unexpected end of JSON input",
		`{"version":2,"good":5}`:             "5ms  PATH: format version 2 needs a newer sheaf; this one reads up to version 1",
		`{"version":1,"good":"{\"key\":1}"}`: "5ms  PATH: the settings have format 0, and this release reads format 1: upgrade the site",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "state.settings")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := openSite(dir)
		if got := fmt.Sprint(s.Config().Times().Window, " ", s.machine.why, " ", err); strings.Replace(got, path, "PATH", 1) != want {
			t.Errorf("%s: got %s", text, got)
		}
	}
}

// A stored record may have only a hash of the file's hubs, and the file may be edited during the upgrade.
func TestEditBesideARecordWithOnlyAHash(t *testing.T) {
	dir, rotated := t.TempDir(), tunnel.Fingerprint{2}.String()
	good := hubDocument(fmt.Sprintf("[[sites.hub]]\nname = 'hub'\nendpoint = '192.0.2.1:1'\nfingerprint = %q", rotated))
	must(0, os.WriteFile(filepath.Join(dir, "state.settings"), fmt.Appendf(nil, `{"version":1,"local":"cdd5e4074d71e5c5","good":%q}`, good.text), 0o600))
	local := siteConfig(fmt.Sprintf("state_file = %q", filepath.Join(dir, "state")), "")
	local.Peers[0].Endpoint = "192.0.2.9:1"
	s := must(Open(local, func() Host { return Host{} }, slog.New(slog.DiscardHandler)))
	if got := addressOf(&s.Config().Peers[0]); got != "hub 192.0.2.9:1 "+rotated {
		t.Errorf("the site uses %s", got)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add([]byte(recordFormat1))
	local := siteConfig("", "")
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parseRecord(b); err == nil && len(merge(local, must(documentOf(r.Good).decode()), Host{}).hubs) == 0 {
			t.Errorf("%s leaves no hub", b)
		}
	})
}
