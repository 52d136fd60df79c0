package siteidentity

import (
	"time"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

const (
	siteSuffix       = ".site"
	invitationSuffix = ".invitation"
)

// A Holder is a peer or an invitation that can have identities.
type Holder struct {
	Site    string    // Site is the name of the peer, or of the invited site.
	Expires time.Time // Expires is zero for a peer.
	// IsStrict is set for a peer whose devices must present their certificates.
	IsStrict bool

	// files have the same content. A peer has two during the rotation of its key.
	files []string
}

// Peer returns the holder for a valid peer.
func Peer(p *config.Peer) Holder {
	keys, _ := p.Fingerprint.Parse() // This was validated earlier.
	h := Site(p.Name, keys...)
	h.IsStrict = p.StrictIdentities
	return h
}

// Site returns the holder for the site that has the tunnel keys.
func Site(name string, keys ...tunnel.Fingerprint) Holder {
	h := Holder{Site: name}
	for _, key := range keys {
		h.files = append(h.files, key.String()+siteSuffix)
	}
	return h
}

// Invitation returns the holder for a site that has not used its token yet.
func Invitation(id, site string, expires time.Time) Holder {
	return Holder{Site: site, Expires: expires, files: []string{id + invitationSuffix}}
}
