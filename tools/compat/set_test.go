package compat

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"

	"sheaf/internal/testbed/porttest"
)

// splitBySet returns a pair in which only the command "set" of a build has turned split mode on.
func splitBySet(t *testing.T, old, next, setter *build) *pair {
	p := newPair(t, old, next, "quic")
	p.extend(t, "site", "settings_from = 'hub'\nstate_file = 'site.state'\n")
	_, err := setter.sheaf("set", "split.enabled=true", "split.window=20 ms", "budget=5 MB", "-c", p.path("hub.toml"))
	must(t, err)
	return p
}

// exchangeSplit waits for split mode, and requires traffic to use it.
func (p *pair) exchangeSplit(t *testing.T, site *gateway) error {
	site.awaitSplit(t)
	if err := exchange(p.entry); err != nil {
		return err
	}
	if s := site.status(t).Peers[0].Split; s.Opened != exchangeConnections {
		return fmt.Errorf("the site has %+v", s)
	}
	return nil
}

// checkSet runs each build's hub with a file that the other build has edited. The hub has no [split]
// table, so its site must ask it for split mode.
func checkSet(t *testing.T, old, next *build) []string {
	var breaks report
	for _, m := range mixes(old, next) {
		p := splitBySet(t, old, next, m.site)
		hub, site := p.start(t, m.hub, "hub"), p.start(t, m.site, "site")
		breaks.add(m.name, p.exchangeSplit(t, site))
		site.stop()
		hub.stop()
	}
	return breaks
}

// checkRefusal requires a client's connection in split mode to end if its server refuses it.
func checkRefusal(t *testing.T, old, next *build) []string {
	var breaks report
	for _, m := range mixes(old, next) {
		p := newPair(t, old, next, "quic")
		broker, err := net.Listen("tcp", porttest.Free(t))
		must(t, err)
		p.edit(t, "hub", p.server, broker.Addr().String())
		p.extend(t, "hub", "[split]\n")
		p.extend(t, "site", "[split]\n")
		hub, site := p.start(t, m.hub, "hub"), p.start(t, m.site, "site")
		site.awaitSplit(t)
		broker.Close() // The site would not have opened its port without the broker.
		if err := session(p.entry); err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ECONNREFUSED) {
			breaks.add(m.name, fmt.Errorf("the client got %v", err))
		}
		site.stop()
		hub.stop()
	}
	return breaks
}
