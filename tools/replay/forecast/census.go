package forecast

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sheaf/tools/replay/msglog"
)

const (
	// maxSiteClients bounds the clients on one link.
	maxSiteClients = 1 << 16
	// maxFleetClients bounds the sum of the sites' clients.
	maxFleetClients = 1_000_000
)

// A Census counts the sites and the clients of a log. It costs much less than a replay, so a log that exceeds a limit
// can be refused before one begins.
type Census struct {
	rule    Rule
	sites   map[string]map[string]bool // sites has the names of each site's clients.
	clients int
}

// NewCensus returns a Census without messages.
func NewCensus(rule Rule) *Census {
	return &Census{rule: rule, sites: make(map[string]map[string]bool)}
}

// Add counts the site and the client of a message. It returns an error if they exceed a limit.
func (c *Census) Add(m msglog.Message) error {
	site, ok := c.rule.siteOfMessage(m)
	clients := c.sites[site]
	switch {
	case !ok, clients[m.Client]:
		return nil
	case c.clients == maxFleetClients:
		return fmt.Errorf("the sites have more than %d clients in all; replay a part of the fleet", maxFleetClients)
	case len(clients) == maxSiteClients && c.rule.kind == oneLink:
		return fmt.Errorf("there are more than %d clients on one link; if they belong to several sites, run replay "+
			"with --sites", maxSiteClients)
	case len(clients) == maxSiteClients:
		return fmt.Errorf("the site %q has more than %d clients; check that it is only one site", site, maxSiteClients)
	case clients == nil:
		if err := checkNewSite(site, len(c.sites)); err != nil {
			return err
		}
		clients = make(map[string]bool)
		c.sites[strings.Clone(site)] = clients
	}

	clients[m.Client] = true
	c.clients++
	return nil
}

// checkNewSite returns an error if a site cannot be added to the given number of others.
func checkNewSite(site string, others int) error {
	switch {
	case len(site) > maxSiteName:
		return fmt.Errorf("the name of the site %.40q has more than %d bytes", site, maxSiteName)
	case others == maxSites:
		return fmt.Errorf("there are more than %d sites; check that %q is one", maxSites, site)
	}
	return nil
}

// CheckSpan returns an error if a recording is too long for a forecast.
func CheckSpan(length time.Duration) error {
	if length > maxLength {
		return errors.New("the traffic lasts more than 366 days; check its times, or replay a part of it")
	}
	return nil
}
