package enrol

import (
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/stored"
	"sheaf/tunnel"
)

func TestStoredInvitationsOpen(t *testing.T) {
	stored.Each(t, "invitations", func(t *testing.T, f stored.Files) {
		store := Store(f.Path("invitations"))
		entries, err := store.List()
		if err != nil {
			t.Fatal(err)
		}
		tokens := f.Paths("*.token")
		if len(entries) != len(tokens) {
			t.Errorf("the store lists %+v, want one invitation for each of %q", entries, tokens)
		}

		for _, path := range tokens {
			text := f.Text(filepath.Base(path))
			token, err := ParseToken(text)
			if err != nil {
				t.Fatal(err)
			}
			stored.Want(t, "the token", token.Text(), text)
			if filepath.Base(path) == "open.token" {
				stored.Want(t, "the token's endpoint", token.Endpoint, "gw.example.net:4747")
			}
			wantStoredInvitation(t, f, token)
		}
	})
}

// wantStoredInvitation checks that a token finds its terms and its uses, and still admits a site.
func wantStoredInvitation(t *testing.T, f stored.Files, token Token) {
	store, dir := Store(f.Path("invitations")), "invitations/"+token.ID()+"/"
	terms, err := store.find(token.secret)
	if err != nil {
		t.Fatal(err)
	}
	invitation := storedInvitation{token.secret.hash(), terms}
	stored.WantWhole(t, f.Text(dir+invitationFile), record[storedInvitation]{versionOf(invitation), invitation})

	entry, err := store.entry(token.ID(), terms)
	if err != nil {
		t.Fatal(err)
	}
	stored.Want(t, "the state of "+entry.Name, entry.StateFor(time.Now(), token.Hub), "open")
	if f.Has(dir + hubFile) {
		stored.Want(t, "the hub's key", entry.Hub, token.Hub.String())
	}

	claims := f.Paths(dir + "*" + string(joined))
	if entry.Used != len(claims) {
		t.Errorf("%s has %d uses, want %d", entry.Name, entry.Used, len(claims))
	}
	for _, path := range claims {
		key, err := tunnel.ParseFingerprint(strings.TrimSuffix(filepath.Base(path), string(joined)))
		if err != nil {
			t.Fatal(err)
		}
		assignment, state, err := store.claimOf(token.ID(), key)
		stored.Want(t, "the state of the site's claim and its error", []any{state, err}, "[.joined <nil>]")
		stored.WantWhole(t, stored.Read(t, path), record[Assignment]{storeVersion, assignment})
	}
}

// A hub without a lease log finds the addresses of its sites in the invitations.
func TestStoredLeaseLogOpens(t *testing.T) {
	stored.Each(t, "invitations", func(t *testing.T, f stored.Files) {
		l, err := openLeaseLog(Store(f.Path("invitations")))
		if err != nil {
			t.Fatal(err)
		}
		got := record[assigned]{storeVersion, l.assigned}
		stored.WantWhole(t, `{"data": {"prefixes": {"10.77.0.0/24": {"peer": "pump-1"}, "10.99.0.2/32": {"peer": "pump-1"}}}}`, got)
		for _, path := range f.Paths("invitations/" + leaseLogFile) {
			stored.WantWhole(t, stored.Read(t, path), got)
		}
	})
}

// Devices trust the stored CA, so a repeated join must keep it.
func TestStoredCAOpens(t *testing.T) {
	stored.Each(t, "ca", func(t *testing.T, f stored.Files) {
		const name = "broker.example.com"
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(f.Text(siteCAFile)))
		if err := ensureSiteCert(f.Dir, name); err != nil {
			t.Fatal(err)
		}

		pair, err := loadSiteCert(f.Dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots}); err != nil {
			t.Errorf("a device refuses the certificate: %v", err)
		}
	})
}
