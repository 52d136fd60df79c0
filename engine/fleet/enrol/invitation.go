package enrol

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/tunnel"
)

// An Invitation holds the terms of a token. They are fixed when it is issued.
type Invitation struct {
	// Name is the site's name or, with several uses, the first part of each site's name.
	Name    string         `json:"name"`
	Uses    int            `json:"uses"`
	Expires time.Time      `json:"expires"`
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Map is empty, or has a range for each subnet. Each site's subnet is then mapped to the
	// first free prefix of the same size in that range.
	Map []netip.Prefix `json:"map,omitempty"`

	// Routes and Reach default to the keys of the [enrol] table.
	Routes []netip.Prefix `json:"routes"`
	Reach  []string       `json:"reach"`

	// Replaces is set only by InviteReplacement. It holds the keys that the peer had then.
	Replaces config.Fingerprints `json:"replaces,omitempty"`
}

const (
	maxUses = 100_000
	// retention is how long an expired invitation is kept, so that its sites can repeat a join.
	retention = 30 * 24 * time.Hour
)

// ErrNotConfigured reports that a configuration has no [enrol] table.
var ErrNotConfigured = errors.New(
	`the configuration has no [enrol] table: create a hub with "sheaf init", or add the table as in docs/reference/fleet.md`)

func (inv *Invitation) check() error {
	_, err := config.ParseReach(inv.Reach)
	if err == nil && inv.isReplacement() {
		_, err = inv.Replaces.Parse()
	}
	err = cmp.Or(err, tabledir.CheckName(inv.Name), config.CheckEnrolPrefixes("--subnet", inv.Subnets),
		config.CheckEnrolPrefixes("--map", inv.Map))
	switch {
	case err != nil:
		return err
	case inv.Uses < 1 || inv.Uses > maxUses:
		return fmt.Errorf("--uses %d: expected 1 to %d", inv.Uses, maxUses)
	case len(inv.Reach) > config.MaxEnrolPrefixes:
		return fmt.Errorf("--reach: expected at most %d entries", config.MaxEnrolPrefixes)
	case inv.Uses > 1 && len(inv.Subnets) > 0 && len(inv.Map) == 0:
		return fmt.Errorf("%d sites would all have %v: add --map with a range from which each gets its own prefix; %s",
			inv.Uses, inv.Subnets[0], cidr.MapCaution)
	case len(inv.Map) > 0 && len(inv.Map) != len(inv.Subnets):
		return errors.New("expected one --map for each --subnet, in the same order")
	}
	for i, r := range inv.Map {
		subnet := inv.Subnets[i]
		if r.Addr().Is4() != subnet.Addr().Is4() {
			return fmt.Errorf("--map %v: expected the IP version of %v", r, subnet)
		}
		if longest := subnet.Bits() - bits.Len(uint(inv.Uses-1)); r.Bits() > longest {
			err := fmt.Errorf("--map %v is too small: %v with --uses %d needs a /%d", r, subnet, inv.Uses, longest)
			if len(inv.Map) > 1 {
				err = fmt.Errorf("%w of its own; allow enough for each --subnet, "+
					"and note that invite divides a shared --map equally among its subnets", err)
			}
			return err
		}
		if err := cmp.Or(
			checkDisjoint(inv.Map[:i], inv.Map[i:], "another --map"),
			checkDisjoint(inv.Subnets[:i], inv.Subnets[i:], "another --subnet"),
		); err != nil {
			return err
		}
	}
	return nil
}

// HubPrefixes returns the prefixes under which the hub will see the invited subnets.
func (inv *Invitation) HubPrefixes() []netip.Prefix {
	if len(inv.Map) > 0 {
		return inv.Map
	}
	return inv.Subnets
}

// exclusive returns those of the hub prefixes that a site needs whole. Larger ranges can be
// shared with other invitations and their sites.
func (inv *Invitation) exclusive() (all []netip.Prefix) {
	for i, p := range inv.HubPrefixes() {
		if p.Bits() == inv.Subnets[i].Bits() {
			all = append(all, p)
		}
	}
	return all
}

// peer returns the hub's settings for a site.
func (inv *Invitation) peer(key tunnel.Fingerprint, a Assignment) config.Peer {
	p := config.Peer{Name: a.Name, Fingerprint: config.Fingerprints{key.String()}, Reach: inv.Reach}
	subnets := inv.Subnets
	if len(a.Mapped) > 0 {
		subnets = a.Mapped
		p.Map = map[string]string{}
		for i, mapped := range a.Mapped {
			p.Map[inv.Subnets[i].String()] = mapped.String()
		}
	}
	for _, prefix := range slices.Concat(subnets, hostPrefixes(a.Addresses)) {
		p.Allowed = append(p.Allowed, config.Prefix{Prefix: prefix})
	}
	return p
}

// Invite saves an invitation and returns its token. It refuses terms that conflict with the
// peers, with other invitations, or with the networks that are attached to the hub. The gateway
// need not be running, and checks for conflicts again when a site joins.
func Invite(cfg *config.Config, peers []config.Peer, attached []netip.Prefix, inv Invitation) (Token, error) {
	e := cfg.Enrol
	if e == nil {
		return Token{}, ErrNotConfigured
	}
	if inv.Routes == nil {
		inv.Routes = config.List(e.Routes)
	}
	if inv.Reach == nil {
		inv.Reach = e.Reach
	}
	inv.Replaces = nil
	if err := cmp.Or(inv.check(), checkNoLoop(inv.Routes, e.Endpoint)); err != nil {
		return Token{}, err
	}
	if err := cmp.Or(inv.checkHub(cfg, attached), inv.checkPeers(peers)); err != nil {
		return Token{}, err
	}
	return inv.issue(cfg)
}

// issue saves a valid invitation unless it conflicts with another, and returns its token.
func (inv *Invitation) issue(cfg *config.Config) (Token, error) {
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return Token{}, err
	}
	if err := checkOwnEndpoint(cfg, key.Fingerprint()); err != nil {
		return Token{}, err
	}
	store := Store(cfg.Enrol.Directory)
	if err := inv.checkOthers(store.sweep(time.Now(), key.Fingerprint())); err != nil {
		return Token{}, err
	}
	t := Token{Hub: key.Fingerprint(), Endpoint: cfg.Enrol.Endpoint}
	rand.Read(t.secret[:])
	if err := store.add(t, *inv); err != nil {
		return Token{}, fmt.Errorf("saving the invitation: %w", err)
	}
	return t, nil
}

// suggestMap adds the remedy to a conflict between prefixes at the hub.
func suggestMap(conflict error) error {
	return fmt.Errorf("%w: choose another subnet, or use --map with a free range; %s", conflict, cidr.MapCaution)
}

func (inv *Invitation) checkHub(cfg *config.Config, attached []netip.Prefix) error {
	routes := setkeys.AccessOf(cfg, nil).ExtendRoutes(inv.Routes)
	all := slices.Concat(inv.Subnets, inv.Map)
	if err := checkDisjoint(all, config.List(cfg.Enrol.Pool), "the tunnel addresses"); err != nil {
		return fmt.Errorf("%w: choose another prefix", err)
	}
	for _, p := range all {
		if i := slices.IndexFunc(routes, func(route netip.Prefix) bool { return cidr.Covers(p, route) }); i >= 0 {
			return fmt.Errorf("%v contains %v, which sites must route to the hub: choose another prefix", p, routes[i])
		}
	}
	if err := checkDisjoint(inv.HubPrefixes(), attached, "this host"); err != nil {
		return suggestMap(err)
	}
	return nil
}

func (inv *Invitation) checkPeers(peers []config.Peer) error {
	for i := range peers {
		p := &peers[i]
		if inv.Uses == 1 && p.Name == inv.Name {
			return advice.Errorf(
				`the peer %s exists: choose another name, use --replace for new hardware, use "%s" for a new LAN, or first run: %s`,
				p.Name, advice.Here("sheaf peer add-subnet"), advice.Here("sheaf peer remove", p.Name))
		}
		if err := inv.checkPeerOverlap(p); err != nil {
			return err
		}
	}
	return nil
}

func (inv *Invitation) checkOthers(open []Entry) error {
	for _, other := range open {
		if inv.Uses == 1 && other.Uses == 1 && other.Name == inv.Name {
			return advice.Errorf("%s already has an open invitation: if its token is lost, first run: %s",
				inv.Name, advice.Here("sheaf invite --revoke", other.ID))
		}
		if err := inv.checkOverlap(&other.Invitation); err != nil {
			return err
		}
	}
	return nil
}

func (inv *Invitation) checkPeerOverlap(p *config.Peer) error {
	if err := checkDisjoint(inv.exclusive(),
		slices.DeleteFunc(config.List(p.Allowed), isDefaultRoute), "the peer "+p.Name); err != nil {
		return suggestMap(err)
	}
	return nil
}

func (inv *Invitation) checkOverlap(other *Invitation) error {
	owner := "the invitation " + other.Name
	if err := cmp.Or(
		checkDisjoint(inv.exclusive(), other.HubPrefixes(), owner),
		checkDisjoint(inv.HubPrefixes(), other.exclusive(), owner),
	); err != nil {
		return suggestMap(err)
	}
	return nil
}
