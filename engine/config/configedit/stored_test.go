package configedit

import (
	"strings"
	"testing"

	"sheaf/internal/testbed/stored"
	"sheaf/tunnel"
)

// The facts are in sheaf.join, or in the comments of a configuration that is older than that file.
func TestStoredJoinFactsOpen(t *testing.T) {
	wantFacts := func(name, invited string) func(*testing.T, stored.Files) {
		return func(t *testing.T, f stored.Files) {
			facts, err := ReadJoinFacts(f.Path("sheaf.toml"))
			if err != nil {
				t.Fatal(err)
			}
			key, err := tunnel.LoadKey(f.Path("key"))
			if err != nil {
				t.Fatal(err)
			}
			stored.Want(t, "the site's name", facts.Name, name)
			stored.Want(t, "the site's key", facts.Key, KeyID(key.Fingerprint().String()))
			stored.Want(t, "the length of the invitation's ID", len(facts.Invitation), "12")
			if f.Has("sheaf.join") || strings.Contains(f.Text("sheaf.toml"), "it was invited with") {
				stored.Want(t, "the invited LANs and brokers", []any{facts.Invited().LANs, facts.Invited().Brokers}, invited)
			}
			wantStoredJoinFile(t, f)
		}
	}
	stored.Each(t, "join/routed", wantFacts("pump-1", "[[192.168.1.0/24] [10.2.0.10:1883]]"))
	stored.Each(t, "join/forward", wantFacts("plant", "[[] [10.99.0.1:1883]]"))
	stored.Each(t, "join/cloud", wantFacts("plant", "[[] [10.99.0.1:1883]]"))
	stored.Each(t, "join/guests", wantFacts("lab", "[[10.7.0.0/24] [10.99.0.1:1883]]"))
	stored.Each(t, "init/*", wantStoredJoinFile)
}

// wantStoredJoinFile checks sheaf.join, and that the files count as sheaf's only if it says so. A purge deletes those files.
func wantStoredJoinFile(t *testing.T, f stored.Files) {
	config, isRecorded := f.Path("sheaf.toml"), false
	if f.Has("sheaf.join") {
		file, err := readStored(config)
		if err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, f.Text("sheaf.join"), file)
		isRecorded = strings.Contains(f.Text("sheaf.join"), `"written"`)
	}

	written := ReadWritten(config)
	if hasKey := written.Has(f.Path("key")); written.Config != isRecorded || hasKey != isRecorded {
		t.Errorf("sheaf has written the configuration: %v, and the key: %v, want %v", written.Config, hasKey, isRecorded)
	}
}
