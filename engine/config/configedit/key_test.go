package configedit

import (
	"errors"
	"os"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/durable/durabletest"
	"sheaf/tunnel"
)

var (
	newKey   = tunnel.Fingerprint{3}
	withKeys = strings.NewReplacer("OLD", tunnel.Fingerprint{1}.String(), "NEXT", tunnel.Fingerprint{2}.String(), "NEW", newKey.String()).Replace
)

// writePeer writes the file of the peer a, in whose text OLD and NEXT stand for keys.
func writePeer(t *testing.T, dir, text string) (path string, p *config.Peer) {
	t.Helper()
	path = tabledir.Path(dir, "a")
	p, err := config.ParsePeer("a", []byte(withKeys(text)))
	if err = errors.Join(err, durable.Replace(path, []byte(withKeys(text)), func(f *os.File) error { return f.Chmod(0o640) })); err != nil {
		t.Fatal(err)
	}
	return path, p
}

func TestReplaceKeyKeepsTheRest(t *testing.T) {
	const before, after = "# It had OLD.\r\nallowed = '10.1.0.0/16'\r\n", " # router\r\nreach = []\n[rate]\n"
	for from, to := range map[string]string{
		`fingerprint = "OLD"`:                          `fingerprint = "NEW"`,
		`"fingerprint"='''OLD'''`:                      `"fingerprint"="NEW"`,
		`fingerprint = ['OLD', "NEXT"]`:                `fingerprint = ["NEW"]`,
		"fingerprint = [\n'OLD', # a\n'NEXT', # b\n] ": "fingerprint = [\n\"NEW\", # a\n# b\n] ",
	} {
		dir := t.TempDir()
		path, p := writePeer(t, dir, before+from+after)
		want := func(text string) {
			b, _ := os.ReadFile(path)
			if info, err := os.Stat(path); err != nil || string(b) != withKeys(before+text+after) || info.Mode() != 0o640 {
				t.Errorf("want %q, but the file has %q: %v, %v", text, b, info, err)
			}
		}
		undo, err := ReplaceKey(dir, p, newKey)
		if err != nil {
			t.Fatal(err)
		}
		want(to)
		if err := undo(); err != nil {
			t.Error(err)
		}
		want(from)
	}
}

const plainPeer = "allowed = '10.1.0.0/16'\nfingerprint = 'OLD'\n"

func TestReplaceKeyYieldsToTheOperator(t *testing.T) {
	sync := durable.Sync
	defer func() { durable.Sync = sync }()
	edited := withKeys(plainPeer + "reach = []\n")
	for _, want := range []string{"", edited} {
		dir := t.TempDir()
		path, p := writePeer(t, dir, plainPeer)
		durable.Sync = func(*os.File) error { // The operator acts while the new text is being written.
			durable.Sync = sync
			if want == "" {
				return os.Remove(path)
			}
			return os.WriteFile(path, []byte(want), 0o640)
		}
		for range 2 {
			_, err := ReplaceKey(dir, p, newKey)
			if b, _ := os.ReadFile(path); string(b) != want || !errors.Is(err, ErrChanged) && !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the file has %q, want %q: %v", b, want, err)
			}
		}
	}
}

func TestReplacedKeySurvivesAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	_, p := writePeer(t, disk.Dir, plainPeer)
	disk.Check(func() error { _, err := ReplaceKey(disk.Dir, p, newKey); return err }, durabletest.Content("a.toml"))
}
