package identities

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/siteidentity"
)

// A Row describes an identity without its key.
type Row struct {
	Site        string    `json:"site"`
	Joined      bool      `json:"joined"`
	ID          string    `json:"id"`
	Fingerprint string    `json:"sha256"`
	Subject     string    `json:"subject"`
	Expires     time.Time `json:"expires"`
	// Users is nil if every host of the site may use its only identity.
	Users *siteidentity.Users `json:"users,omitempty"`
}

// Rows describes the identities that can be read, and returns an error for each of the others.
func Rows(store siteidentity.Store, holders []siteidentity.Holder) (rows []Row, errs []error) {
	for _, h := range holders {
		all, err := store.Load(h)
		if errors.Is(err, fs.ErrPermission) { // Every other site would have the same error.
			return rows, append(errs, err)
		} else if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", h.Site, err))
		}
		for _, id := range all {
			leaf, err := id.Leaf()
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: identity %v: %w", h.Site, id, err))
				continue
			}
			rows = append(rows, Row{
				Site: h.Site, Joined: h.Expires.IsZero(), ID: id.String(), Fingerprint: id.Fingerprint().String(),
				Subject: leaf.Subject.String(), Expires: leaf.NotAfter, Users: id.Users,
			})
		}
	}
	return rows, errs
}

// Holders returns a hub's peers, followed by its open invitations for single sites. An error
// means that some invitations are missing.
func Holders(cfg *engine.Config) (all []siteidentity.Holder, err error) {
	peers, _ := engine.InspectPeers(cfg) // A bad peer file does not stand in the way of other sites.
	for i := range peers {
		all = append(all, siteidentity.Peer(&peers[i]))
	}
	if cfg.Enrol == nil {
		return all, nil
	}
	invitations, err := enrol.Store(cfg.Enrol.Directory).List()
	// After a rotation of the hub's key, a site can have two. Only the later one works.
	for _, e := range slices.Backward(invitations) {
		if e.Uses == 1 && e.State(time.Now()) == "open" {
			all = append(all, siteidentity.Invitation(e.ID, e.Name, e.Expires))
		}
	}
	return all, err
}
