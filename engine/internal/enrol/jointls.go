package enrol

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/internal/sitecert"
	"sheaf/netstack"
)

var errHubLacksTLS = errors.New("--tls needs sheaf 0.4.0 or later on the hub: upgrade it, or join without --tls; the token was not used")

const tlsTable = `
# This site answers for the broker's name. Its devices must trust %s.
[[tls]]
server = %s
to = %q
certificate = %q
private_key = %q
client_auth = "request"
`

// prepareTLS finds the local obstacles to terminating TLS.
func (o *JoinOptions) prepareTLS() error {
	if !netstack.HasStack {
		return errors.New("the slim build has no TLS server: join without --tls, or install the full build; the token was not used")
	}
	return sitecert.CheckDir(filepath.Dir(o.Config))
}

// ensureCertificate creates the site's certificate if it terminates TLS.
func (o *JoinOptions) ensureCertificate(g *Grant) error {
	if !netstack.HasStack || !o.TLS {
		return nil
	}
	if err := g.checkTLS(); err != nil {
		return err
	}
	return sitecert.Ensure(filepath.Dir(o.Config), g.NamedBroker.Name)
}

// tlsTables returns the [[tls]] tables for the named broker that a configuration still lacks.
func (g *Grant) tlsTables(existing *config.Config) (text string, err error) {
	if g.NamedBroker == nil {
		return "", nil
	}
	for _, backend := range g.NamedBroker.Backends {
		var missing []string
		for _, server := range g.tlsServers(backend) {
			switch t := tlsTableOf(existing, server); {
			case t == nil:
				missing = append(missing, server.String())
			case filepath.Base(t.Certificate) != sitecert.ChainFile:
				return "", fmt.Errorf("its configuration already has another [[tls]] table for %v", server)
			}
		}
		if len(missing) > 0 {
			text += fmt.Sprintf(tlsTable, sitecert.CAFile, tomlList(missing), backend, sitecert.ChainFile, sitecert.KeyFile)
		}
	}
	return text, nil
}

// addTLS makes an existing configuration terminate TLS for the named broker, if the grant has one.
func (e *siteEdit) addTLS(existing *config.Config, g *Grant) {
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
