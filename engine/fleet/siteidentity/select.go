package siteidentity

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/internal/base/advice"
)

// A Choice is what the hub answers when a broker asks for a certificate.
type Choice struct {
	// Certificate is nil if the hub presents none. The broker may then accept a password or a token.
	Certificate *tls.Certificate
	// Reason says why there is no certificate, in case the broker turns the device away.
	Reason string
	// Commands lists the commands that Reason suggests.
	Commands []advice.Command
	// IsExpected is set if neither the site nor the device has a certificate, as with a
	// broker that wants only passwords.
	IsExpected bool
}

// Select chooses the certificate for a connection from a site. After an error, the connection must fail.
// client is the connection's source address. device is the certificate that the device has presented, or zero.
// The site may have made it up, so it chooses only among the site's own identities.
func (s Store) Select(site *config.Peer, client netip.Addr, device Fingerprint) (c Choice, err error) {
	all, err := s.Load(Peer(site))
	if err != nil {
		return c, err
	}
	isAnonymous := device == Fingerprint{}
	wantsOnlyIdentity := isAnonymous && len(all) == 1 && !site.StrictIdentities
	if wantsOnlyIdentity && !all[0].Users.admit(site, client) {
		atSite := addressAtSite(site, client)
		allow := advice.Here("sheaf identity allow", site.Name, atSite.String())
		c.Reason = fmt.Sprintf(`%v may not use the identity of %s; to permit it, run "%s"`, atSite, site.Name, allow)
		c.Commands = []advice.Command{allow}
		return c, nil
	}
	for _, id := range all {
		if id.Fingerprint() == device || wantsOnlyIdentity {
			c.Certificate, err = id.keyPair()
			return c, err
		}
	}
	switch {
	case !isAnonymous:
		list := advice.Here("sheaf identity list", site.Name)
		c.Reason = fmt.Sprintf(`the device's certificate %s is not an identity of %s; see "%s"`,
			device.Short(), site.Name, list)
		c.Commands = []advice.Command{list}
	case len(all) == 0:
		c.Reason = site.Name + " has no identity"
		c.IsExpected = true
	case site.StrictIdentities:
		c.Reason = fmt.Sprintf("the device presented no certificate, and %s has strict_identities", site.Name)
	default:
		c.Reason = fmt.Sprintf(`%s has %d identities, and the device presented no certificate to select one; use TLS with its certificate (see "sheaf join --tls"), or keep one identity`,
			site.Name, len(all))
	}
	if len(all) > 0 && !site.StrictIdentities {
		return Choice{}, c.Cause()
	}
	return c, nil
}

// Cause returns Reason with its commands, or nil if there is a certificate.
func (c Choice) Cause() error {
	if c.Reason == "" {
		return nil
	}
	return advice.WithCommands(errors.New(c.Reason), c.Commands)
}
