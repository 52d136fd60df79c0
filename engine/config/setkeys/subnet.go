package setkeys

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/cidr"
)

// A Subnet is a LAN of a site. Its two prefixes are equal unless the hub translates it.
type Subnet struct{ AtSite, AtHub netip.Prefix }

// IsMapped reports whether the hub translates the subnet.
func (s Subnet) IsMapped() bool { return s.AtSite != s.AtHub }

// Subnets returns the LANs of the site that is the file's scope. Its tunnel addresses are left out.
func (f *File) Subnets() []Subnet {
	all := f.mappings()
	for _, p := range config.List(f.peer.Allowed) {
		isMapped := slices.ContainsFunc(all, func(s Subnet) bool { return s.AtHub == p })
		isTunnelAddress := f.cfg.Enrol != nil && p.IsSingleIP() && cidr.AnyCovers(config.List(f.cfg.Enrol.Pool), p)
		if !isMapped && !isTunnelAddress {
			all = append(all, Subnet{p, p})
		}
	}
	return all
}

// mappings returns the entries of the site's map in a fixed order.
func (f *File) mappings() (all []Subnet) {
	for atSite, atHub := range f.peer.Map {
		all = append(all, Subnet{parsePrefix(atSite), parsePrefix(atHub)})
	}
	slices.SortFunc(all, func(a, b Subnet) int { return a.AtSite.Compare(b.AtSite) })
	return all
}

// AddSubnet gives the site a LAN. After an error, the File must not be saved.
func (f *File) AddSubnet(s Subnet) error {
	if len(f.Subnets()) >= config.MaxEnrolPrefixes {
		return fmt.Errorf("a site can have at most %d subnets: use a shorter prefix that covers several",
			config.MaxEnrolPrefixes)
	}
	e := newEditor(f)
	e.editAllowed(s.AtHub, true)
	if s.IsMapped() {
		e.setMap(append(f.mappings(), s))
	}
	return f.accept(e)
}

// RemoveSubnet takes one of its LANs from the site. After an error, the File must not be saved.
func (f *File) RemoveSubnet(s Subnet) error {
	if len(f.peer.Allowed) == 1 {
		return fmt.Errorf("%v is the peer's only prefix: remove the peer instead", f.peer.Allowed[0])
	}
	e := newEditor(f)
	e.editAllowed(s.AtHub, false)
	if s.IsMapped() {
		e.setMap(slices.DeleteFunc(f.mappings(), func(other Subnet) bool { return other == s }))
	}
	return f.accept(e)
}

func (e *editor) editAllowed(p netip.Prefix, want bool) {
	var table configedit.Table
	if !e.file.IsPeerFile {
		table = configedit.PeerTable(e.file.peerIndex())
	}
	e.edit(func(text string) (string, error) {
		text, ok := configedit.EditAllowed(text, table, p, want)
		if !ok {
			return "", fmt.Errorf("%s: could not change %v in the allowed list; do it by hand", e.file.Path, p)
		}
		return text, nil
	})
}

// setMap replaces the site's map, however it was laid out, with an inline table.
func (e *editor) setMap(mappings []Subnet) {
	e.unset(strings.TrimPrefix(e.file.table+".map", "."))
	var entries []string
	for _, s := range mappings {
		entries = append(entries, fmt.Sprintf("%q = %q", s.AtSite, s.AtHub))
	}
	if len(entries) > 0 {
		e.setIn(e.file.table, "map", "{ "+strings.Join(entries, ", ")+" }")
	}
}

// parsePrefix parses a prefix or an address. It returns the zero value for any other text.
func parsePrefix(text string) netip.Prefix {
	var p config.Prefix
	if p.UnmarshalText([]byte(text)) != nil {
		return netip.Prefix{}
	}
	return p.Prefix
}
