package port

import (
	"path/filepath"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/status"
	_ "sheaf/internal/testbed/testenv"
)

func TestGatewaysChooseDifferentSockets(t *testing.T) {
	dir := filepath.Dir(config.DefaultControlPath())
	for control, want := range map[string]string{
		dir + "/control":         dir + "/m1.sock",
		dir + "/b-a13f310f.sock": dir + "/b-a13f310f.m1.sock",
		"/srv/sheaf.toml.sock":   "/srv/m1.sock",
	} {
		if got := portSocket(control, "m1"); got != want {
			t.Errorf("beside %s: got %s, want %s", control, got, want)
		}
	}
}

func TestChosenIdentifiersAreUnique(t *testing.T) {
	taken := []status.Port{{MAC: freeMAC("key", "a", nil)}, {CID: 4}, {CID: 3}}
	for _, mac := range []string{freeMAC("key", "a", taken), freeMAC("key", "b", nil), freeMAC("other", "a", nil)} {
		if mac == taken[0].MAC {
			t.Errorf("%s was chosen twice", mac)
		}
	}
	if first, next := freeCID(nil), freeCID(taken); first != 3 || next != 5 {
		t.Errorf("got the context IDs %d and %d", first, next)
	}
}
