package setkeys

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/sitekeys"
	"sheaf/tunnel"
)

// applyHub changes the list of hubs.
func (e *editor) applyHub(c Change) {
	if c.Removes() && c.hub == "" {
		e.unset(e.path(sitekeys.Hubs))
		e.hubs = nil
		return
	}
	if len(e.hubs) == 0 { // The list replaces the one that the sites have, so it must start from that.
		for _, hub := range e.knownHubs() {
			e.addHub(hub)
		}
	}
	own := e.ownName()
	if c.hub == "" && own == "" {
		e.fail(errors.New("cannot tell what the sites call this hub: set hub.NAME.endpoint and hub.NAME.fingerprint"))
		return
	} else if c.hub == "" {
		c.hub = own
	}
	i := indexOfHub(e.hubs, c.hub)
	if c.Removes() {
		e.removeHub(i, c.hub)
		return
	}
	if i < 0 {
		i = len(e.hubs)
		e.addHub(config.EnrolHub{Name: c.hub})
	}
	if c.field == "endpoint" {
		c.value = e.withPort(c.value, e.hubs[i].Endpoint)
	}
	e.setIn(e.hubPath(i), c.field, c.value)
	if c.field == "endpoint" && c.hub == own && e.isFleet() && e.file.cfg.Enrol != nil {
		// New tokens must lead there too.
		e.setIn("enrol", c.field, c.value)
	}
}

func (e *editor) hubPath(i int) string { return fmt.Sprint(e.path(sitekeys.Hubs), ".", i) }

func (e *editor) addHub(hub config.EnrolHub) {
	fields := []string{"name = " + strconv.Quote(hub.Name)}
	if hub.Endpoint != "" {
		fields = append(fields, "endpoint = "+strconv.Quote(hub.Endpoint), "fingerprint = "+quoteList(hub.Fingerprint))
	}
	e.edit(func(text string) (string, error) {
		return configedit.AddElement(text, e.path(sitekeys.Hubs), fields...)
	})
	e.hubs = append(e.hubs, hub)
}

func (e *editor) removeHub(i int, name string) {
	if i < 0 {
		e.fail(fmt.Errorf("the list has no hub %q", name))
		return
	}
	e.unset(e.hubPath(i))
	e.hubs = slices.Delete(e.hubs, i, i+1)
	if len(e.hubs) == 0 {
		e.unset(e.path(sitekeys.Hubs))
	}
}

// knownHubs returns the hubs that the sites have without a list in this scope.
func (e *editor) knownHubs() []config.EnrolHub {
	cfg := e.file.cfg
	switch {
	case !e.isFleet() && cfg.Sites != nil && len(cfg.Sites.Hubs) > 0:
		return cfg.Sites.Hubs
	case cfg.Enrol == nil:
		return nil
	}
	own := config.EnrolHub{
		Name:        cfg.Enrol.HubName(),
		Endpoint:    cfg.Enrol.Endpoint,
		Fingerprint: config.Fingerprints{e.ownKey().String()},
	}
	return append([]config.EnrolHub{own}, cfg.Enrol.Hubs...)
}

func (e *editor) ownKey() tunnel.Fingerprint {
	key, err := tunnel.LoadKey(e.file.loaded.Key)
	if err != nil {
		e.fail(fmt.Errorf("key: %w", err))
		return tunnel.Fingerprint{}
	}
	return key.Fingerprint()
}

// ownName returns the name of this hub in the list, or "".
func (e *editor) ownName() string {
	own := e.ownKey()
	for _, hub := range e.hubs {
		if keys, _ := hub.Fingerprint.Parse(); slices.Contains(keys, own) {
			return hub.Name
		}
	}
	return ""
}

// withPort completes a quoted endpoint that is only a host, with its previous port or this hub's.
func (e *editor) withPort(value, previous string) string {
	host, _ := strconv.Unquote(value)
	if _, _, err := net.SplitHostPort(host); err == nil {
		return value
	}
	for _, address := range []string{previous, e.file.cfg.Listen} {
		if _, port, err := net.SplitHostPort(address); err == nil {
			return strconv.Quote(net.JoinHostPort(strings.Trim(host, "[]"), port))
		}
	}
	return value
}
