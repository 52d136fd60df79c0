package doctor

import (
	"errors"
	"io/fs"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/identities"
)

// checkIdentities checks the certificates that the hub presents to a broker for its sites.
func (d *doctor) checkIdentities() {
	store := siteidentity.StoreOf(d.cfg)
	if !store.Exists() {
		return
	}
	holders, _ := identities.Holders(d.cfg) // An invitation that cannot be read admits no site.
	rows, errs := identities.Rows(store, holders)
	for _, err := range errs {
		if errors.Is(err, fs.ErrPermission) {
			d.caution(subjectIdentities, fixUnreadable(), "this user cannot check the sites' identities: %v", err)
		} else {
			d.fail(subjectIdentities, plain("correct the file; the site cannot log in to the broker"), "%v", err)
		}
	}
	// The gateway may run as another user than doctor, so it can have faults of its own.
	if len(errs) == 0 && d.running != nil && d.running.Identities != nil && len(d.running.Identities.Faults) > 0 {
		d.fail(subjectIdentities, fixf("check that the gateway's user owns %s and its files", store),
			"the gateway cannot use them: %s", d.running.Identities.Faults[0])
	}
	if len(rows) == 0 {
		return
	}
	if !slices.ContainsFunc(d.cfg.Upstreams, siteidentity.AppliesTo) {
		d.warn(subjectIdentities, fixf(`add an [[upstream]] table without certificate or identities, or run "%s"`,
			advice.Here("sheaf identity remove")), "no broker gets the sites' identities")
	}
	d.checkIdentityExpiry(rows)
}

// checkIdentityExpiry reports the identities that expire first.
func (d *doctor) checkIdentityExpiry(rows []identities.Row) {
	slices.SortStableFunc(rows, func(a, b identities.Row) int { return a.Expires.Compare(b.Expires) })
	now := d.host.now()
	fix := fixf(`replace it with "%s"`, advice.Here("sheaf identity renew"))
	for i, r := range rows {
		switch left, date := r.Expires.Sub(now), usertext.Time(r.Expires.UTC()); {
		case left <= 0:
			d.fail(subjectIdentities, fix, "certificate %s of %s expired on %s", r.ID, r.Site, date)
		case left < expiryWarning:
			d.caution(subjectIdentities, fix, "certificate %s of %s expires on %s", r.ID, r.Site, date)
		case i == 0:
			d.ok(subjectIdentities, "the sites have %s, and none expires before %s",
				display.Count(uint64(len(rows)), "certificate"), date)
		}
	}
}

// checkSitesHaveIdentities follows a handshake without a client certificate that a broker has
// rejected. Doctor does not try the sites' certificates, because it must not log in as a device.
func (d *doctor) checkSitesHaveIdentities(u *config.Upstream, rejection error) {
	fix := fixf(`give each site a certificate with "%s" or "%s", or set certificate and private_key in [[upstream]]`,
		advice.Here("sheaf invite NAME --certificate FILE --key FILE"), advice.Here("sheaf identity add"))
	peers, _ := engine.InspectPeers(d.cfg) // Another check reports bad peer files.
	store := siteidentity.StoreOf(d.cfg)
	var lacking []string
	for i := range peers {
		// checkIdentities reports the error.
		if all, err := store.Load(siteidentity.Peer(&peers[i])); err == nil && len(all) == 0 {
			lacking = append(lacking, peers[i].Name)
		}
	}
	switch len(lacking) {
	case 0:
		d.ok(subjectUpstream,
			"%s has a valid certificate and rejects clients without one; the sites' identities were not tried", u.To)
	case len(peers):
		d.fail(subjectUpstream, fix, "%s rejects the gateway, and no site has an identity: %v", u.To, rejection)
	default:
		d.warn(subjectUpstream, fix,
			"%s rejects clients without a certificate, and there is no identity for %s, such as %s",
			u.To, display.Count(uint64(len(lacking)), "site"), lacking[0])
	}
}
