package setkeys

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/credentials/brokercert"
	"sheaf/internal/base/brokeraddr"
)

// AdoptionOf returns the [[adoption]] table of a server in its standard spelling. It is zero if there is none.
func AdoptionOf(hub *config.Config, server string) config.Adoption {
	if i := adoptionIndex(hub, server); i >= 0 {
		return hub.Adoptions[i]
	}
	return config.Adoption{}
}

func adoptionIndex(hub *config.Config, server string) int {
	return slices.IndexFunc(hub.Adoptions, func(a config.Adoption) bool {
		standard, _ := brokeraddr.Canonical(a.Server) // The configuration has been validated.
		return standard == server
	})
}

// IsForAdoption reports whether a change is about an [[adoption]] table. [File.Change] does not take those.
func (c Change) IsForAdoption() bool {
	return c.Key == KeySign || c.Key == KeyClientCA || c.Key == KeyDeviceAddresses
}

// EditAdoption makes such a change in a table.
func (c Change) EditAdoption(table *config.Adoption) {
	switch {
	case c.Key == KeyClientCA:
		table.ClientCA = ""
		table.ClientCAKey = ""
	case c.Key == KeyDeviceAddresses:
		table.DeviceAddresses = c.value == "true"
	case c.Removes():
		table.Sign = nil
	default:
		table.Sign = new(c.value == "true")
	}
}

// CertificateFiles returns the files of an [[adoption]] table.
func CertificateFiles(a config.Adoption) brokercert.Files {
	return brokercert.Files{Certificate: a.Certificate, PrivateKey: a.PrivateKey, Copy: a.Copy}
}

// ClientCAFiles returns the files of the devices' CA in an [[adoption]] table. They are zero if it names none.
func ClientCAFiles(a config.Adoption) brokercert.Files {
	if a.ClientCA == "" {
		return brokercert.Files{}
	}
	return brokercert.Files{Certificate: a.ClientCA, PrivateKey: a.ClientCAKey, Copy: brokercert.CACopyBeside(a.Copy)}
}

// PublicHost returns the name or address at which the sites dial a hub, or "" if its configuration does not say.
func PublicHost(hub *config.Config) string {
	var endpoint string
	switch {
	case hub.Enrol != nil && hub.Enrol.Endpoint != "":
		endpoint = hub.Enrol.Endpoint
	case hub.Sites != nil && len(hub.Sites.Hubs) == 1:
		endpoint = hub.Sites.Hubs[0].Endpoint
	}
	host, _, _ := net.SplitHostPort(endpoint)
	return host
}

// Certificates returns the files of the brokers and of the devices' CAs in all [[adoption]] tables.
func Certificates(hub *config.Config) (all []brokercert.Files) {
	for _, a := range hub.Adoptions {
		if a.Certificate != "" {
			all = append(all, CertificateFiles(a))
		}
		if a.ClientCA != "" {
			all = append(all, ClientCAFiles(a))
		}
	}
	return all
}

// HasTLSTable reports whether a [[tls]] table lists a server, which is in its standard spelling.
func HasTLSTable(hub *config.Config, server string) bool {
	address, _ := netip.ParseAddrPort(server)
	return slices.ContainsFunc(hub.TLS, func(t config.TLS) bool {
		servers, _ := config.TLSServers(&t) // The configuration has been validated.
		return slices.Contains(servers, address)
	})
}

// UpdateAdoptions follows [File.Change]. It writes the given [[adoption]] tables into the configuration at path. If the
// peers are complete, it also removes the tables that no site needs any more. The peers are those before the change.
func (f *File) UpdateAdoptions(path string, tables []config.Adoption, peers []config.Peer, complete bool) (err error) {
	hub := f
	if f.IsPeerFile {
		if hub, err = Open(path, f.loaded, Scope{}); err != nil {
			return err
		}
	}
	before := hub.text
	for _, table := range tables {
		if err := hub.putAdoption(table); err != nil {
			return err
		}
	}
	used := f.adoptedAnywhere(peers)
	for _, a := range hub.cfg.Adoptions {
		server, _ := brokeraddr.Canonical(a.Server) // The configuration has been validated.
		if !complete || used[server] {
			continue
		}
		if err := hub.putAdoption(config.Adoption{Server: server}); err != nil {
			return err
		}
		if a.Certificate != "" {
			a.Server = server
			f.Forgotten = append(f.Forgotten, a)
		}
	}
	f.ChangesAdoptions = hub.text != before
	if hub != f && f.ChangesAdoptions {
		f.otherFiles = append(f.otherFiles, hub)
	}
	return nil
}

// putAdoption makes the text have a table, or none for that server if the table sets nothing.
func (f *File) putAdoption(table config.Adoption) error {
	e := newEditor(f)
	i := adoptionIndex(f.cfg, table.Server)
	if table.Certificate == "" && table.To == "" {
		if i >= 0 {
			e.unset(fmt.Sprint("adoption.", i))
		}
		return f.accept(e)
	}
	if i < 0 {
		i = len(f.cfg.Adoptions)
		e.edit(func(text string) (string, error) {
			return configedit.AddElement(text, "adoption", "server = "+strconv.Quote(table.Server))
		})
	}
	path := fmt.Sprint("adoption.", i)
	old := AdoptionOf(f.loaded, table.Server)
	put := func(key, value, before string) {
		if value == "" {
			e.unset(path + "." + key)
		} else if value != before { // An unchanged path may be relative in the text.
			e.setIn(path, key, strconv.Quote(value))
		}
	}
	put("certificate", table.Certificate, old.Certificate)
	put("private_key", table.PrivateKey, old.PrivateKey)
	put(KeyClientCA, table.ClientCA, old.ClientCA)
	put("client_ca_key", table.ClientCAKey, old.ClientCAKey)
	put("to", table.To, old.To)
	if table.Sign == nil {
		e.unset(path + "." + KeySign)
	} else if old.Sign == nil || *old.Sign != *table.Sign {
		e.setIn(path, KeySign, strconv.FormatBool(*table.Sign))
	}
	if !table.DeviceAddresses {
		e.unset(path + "." + KeyDeviceAddresses)
	} else if !old.DeviceAddresses {
		e.setIn(path, KeyDeviceAddresses, "true")
	}
	return f.accept(e)
}

// adoptedAnywhere returns the servers that the fleet or any site adopts once the changes are saved.
func (f *File) adoptedAnywhere(peers []config.Peer) map[string]bool {
	tables := map[string]*config.Sites{}
	for _, p := range slices.Concat(peers, f.cfg.Peers) {
		tables[p.Name] = p.Site
	}
	for _, file := range append([]*File{f}, f.otherFiles...) {
		if file.peer != nil {
			tables[file.peer.Name] = file.peer.Site
		}
	}
	used := map[string]bool{}
	for _, site := range append(slices.Collect(maps.Values(tables)), nil) {
		for _, server := range Adopted(f.cfg, site) {
			used[server] = true
		}
	}
	return used
}
