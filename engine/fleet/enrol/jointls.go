package enrol

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/netstack"
)

const tlsTable = `
# This site answers for the broker's name. Its devices must trust %s.
[[tls]]
server = %s
to = %q
certificate = %q
private_key = %q
client_auth = "request"
`

// passthroughKeys completes the table of a port that the provider shares between MQTT and HTTPS.
const passthroughKeys = `# The site answers only these protocols. HTTPS and WebSocket go to the hub undecrypted.
alpn = %s
passthrough = true
`

// prepareTLS finds the local obstacles to terminating TLS.
func (o *JoinOptions) prepareTLS() error {
	if !netstack.HasStack {
		return errors.New(
			"the slim build has no TLS server: join without --tls, or install the full build; the token was not used")
	}
	return checkSiteCertDir(filepath.Dir(o.Config))
}

// ensureCertificate creates the site's certificate if it terminates TLS.
func (o *JoinOptions) ensureCertificate(g *Grant) error {
	if !netstack.HasStack || !o.TLS {
		return nil
	}
	if err := g.checkTLS(); err != nil {
		return err
	}
	return ensureSiteCert(filepath.Dir(o.Config), g.NamedBroker.Name)
}

// tlsTables returns the [[tls]] tables for the named broker that a configuration still lacks.
func (g *Grant) tlsTables(existing *config.Config) (text string, err error) {
	if g.NamedBroker == nil {
		return "", nil
	}
	for _, backend := range g.NamedBroker.Backends {
		var missing []string
		var shared string
		for _, s := range g.siteServers(backend) {
			switch t := tlsTableOf(existing, s.address); {
			case t == nil && s.isShared:
				shared += renderTLSTable([]string{s.address.String()}, s.to) +
					fmt.Sprintf(passthroughKeys, configedit.List(g.NamedBroker.protocols()))
			case t == nil:
				missing = append(missing, s.address.String())
			case !isJoinsTable(t) && !s.isShared: // On a shared port, the operator's table may stay.
				return "", fmt.Errorf("its configuration already has another [[tls]] table for %v", s.address)
			}
		}
		if len(missing) > 0 {
			text += renderTLSTable(missing, backend)
		}
		text += shared
	}
	return text, nil
}

func renderTLSTable(servers []string, to netip.AddrPort) string {
	return fmt.Sprintf(tlsTable, siteCAFile, configedit.List(servers), to, siteChainFile, siteKeyFile)
}

func isJoinsTable(t *config.TLS) bool { return filepath.Base(t.Certificate) == siteChainFile }

// updateSharedPorts adapts the tables of an earlier join to a hub that has gained or lost passthrough. A shared port
// leaves a table without passthrough, both in the text and in the configuration, and so becomes missing.
func (e *siteEdit) updateSharedPorts(existing *config.Config, g *Grant) {
	for _, backend := range g.NamedBroker.Backends {
		for _, s := range g.siteServers(backend) {
			for i := range existing.TLS {
				t := &existing.TLS[i]
				table := configedit.Table{Name: "tls", Index: i}
				others := slices.DeleteFunc(slices.Clone(t.Servers), func(server string) bool {
					return server == s.address.String()
				})
				switch {
				case !isJoinsTable(t), len(others) == len(t.Servers):
				case t.Passthrough && len(others) == 0:
					e.set(table, "to", []string{t.To}, s.to.String())
				case !t.Passthrough && s.isShared && len(others) > 0:
					e.set(table, "server", t.Servers, others...)
					t.Servers = others
				}
			}
		}
	}
}

// addTLS makes an existing configuration terminate TLS for the named broker, if the grant has one.
func (e *siteEdit) addTLS(existing *config.Config, g *Grant) {
	if g.NamedBroker == nil {
		return
	}
	e.updateSharedPorts(existing, g)
	tables, err := g.tlsTables(existing)
	e.err = errors.Join(e.err, err)
	if tables == "" {
		return
	}
	for _, server := range g.TLSServers() {
		isRouted := func(p config.Peer) bool { return contains(config.List(p.Allowed), server.Addr()) }
		if !slices.ContainsFunc(existing.Peers, isRouted) {
			e.err = fmt.Errorf("the hub's allowed list in its configuration lacks %v", server.Addr())
		}
	}
	if existing.Split == nil {
		e.text += splitTable
	}
	e.text += tables
	e.changes = append(e.changes, "[[tls]] now answers for "+g.NamedBroker.Name)
}
