// Package identitytest makes site identities for tests.
package identitytest

import (
	"crypto/x509"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/testbed/certtest"
)

// Give adds a new identity with a common name and an expiry time to a holder, and returns it.
func Give(
	t testing.TB, store siteidentity.Store, h siteidentity.Holder, name string, until time.Time,
	devices ...netip.Prefix,
) siteidentity.Identity {
	t.Helper()
	pair := certtest.NewCA(t, "devices").Issue(t, certtest.Leaf{Name: name, Until: until})
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	id := siteidentity.Identity{Chain: pair.Certificate, Key: key}
	if _, err := store.Add(h, []siteidentity.Identity{id}, devices...); err != nil {
		t.Fatal(err)
	}
	return id
}
