//go:build linux

package simulate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel"
)

// A managed is a cluster in which the site knows only the first hub, and accepts that hub's settings.
type managed struct {
	*cluster
	state string // state is the site's state file.
}

// runManaged starts the site with the given top-level keys, and all hubs without settings.
func runManaged(t *testing.T, keys string, test func(*managed)) {
	inVirtualTime(t, func(t *testing.T) {
		c := &managed{&cluster{t: t, delay: 20 * ms, network: memnet.New()}, filepath.Join(t.TempDir(), "state")}
		t.Cleanup(func() {
			time.Sleep(minute)
			if t.Failed() {
				t.Logf("log:\n%s", &c.log)
			}
		})
		c.site, c.hubs = c.newMember(1), []*member{c.newMember(2), c.newMember(3), c.newMember(4)}
		for _, h := range c.hubs {
			h.start(c.hubText(""))
		}
		c.site.start(c.siteText(keys, 0))
		time.Sleep(5 * sec)
		test(c)
	})
}

const consent = "settings_from = 'hub-0'\n"

func (c *managed) siteText(keys string, hub int) string {
	return fmt.Sprintf("state_file = %q\n%s\n[[peer]]\nname = 'hub-0'\nendpoint = '%v:4747'\nfingerprint = %q\nallowed = '10.1.0.0/16'\n",
		c.state, keys, c.hubs[hub].addr, c.hubs[hub].key)
}

// hubText continues the site's [[peer]] table with tables.
func (c *managed) hubText(tables string) string {
	return fmt.Sprintf("listen = ':4747'\n[[peer]]\nname = 'site'\nfingerprint = %q\nallowed = '10.0.0.0/16'\n%s", c.site.key, tables)
}

// list returns the [[sites.hub]] tables of some hubs.
func (c *managed) list(hubs ...int) (tables string) {
	for _, i := range hubs {
		tables += fmt.Sprintf("[[sites.hub]]\nname = 'hub-%d'\nendpoint = '%v:4747'\nfingerprint = %q\n", i, c.hubs[i].addr, c.hubs[i].key)
	}
	return tables
}

func (m *member) reload(settings string) { must(m.Reload(m.config(settings))) }

// send reloads some hubs with new tables, and lets ten seconds pass.
func (c *managed) send(tables string, hubs ...int) {
	for _, i := range hubs {
		c.hubs[i].reload(c.hubText(tables))
	}
	time.Sleep(10 * sec)
}

func (m *member) restart(settings string) {
	m.terminate()
	time.Sleep(5 * sec)
	synctest.Wait()
	m.ctx, m.terminate = context.WithCancel(m.c.t.Context())
	m.start(settings)
}

// want checks that the site is connected to a hub, and checks the state of the settings that this hub
// reports.
func (c *managed) want(hub int, state status.SettingsState) *status.Settings {
	c.t.Helper()
	p := c.hubs[hub].Status().Peers[0]
	if !p.Up || p.Settings == nil || p.Settings.State != state {
		c.t.Fatalf("at hub %d, the site is %s with the settings %+v, want %s", hub, p.Condition(), p.Settings, state)
	}
	return p.Settings
}

func (c *managed) wantRoutes(want string) {
	c.t.Helper()
	var routes []string
	for _, r := range c.site.Routes() {
		routes = append(routes, r.Prefix.String())
	}
	if got := strings.Join(routes, " "); got != want {
		c.t.Errorf("the site has the routes %s, want %s", got, want)
	}
}

// latency returns how long a datagram takes from the site to the first hub.
func (c *managed) latency() time.Duration {
	sent := time.Now()
	c.site.send(0)
	time.Sleep(5 * sec)
	return time.Unix(0, c.hubs[0].delivered.Load()).Sub(sent)
}

func TestSettingsApplyWithinTheEpoch(t *testing.T) {
	runManaged(t, consent+"settings_replace = ['routes']\nquiet = '2ms'", func(c *managed) {
		before, bytes := c.latency(), c.site.linkBytes.Load()
		c.send("[sites]\nroutes = ['10.1.0.0/24', '10.3.0.0/24']\nprofile = 'metered'\nquiet = '9ms'\n"+c.list(0), 0)
		bytes = c.site.linkBytes.Load() - bytes
		if bytes >= 1000 {
			missTarget(t, "the change cost %d bytes", bytes)
		}
		if local := c.want(0, status.SettingsCurrent).Local; !slices.Equal(local, []string{"quiet"}) {
			t.Errorf("the site keeps its own %q", local)
		}
		c.wantRoutes("10.1.0.0/24 10.3.0.0/24")
		if after := c.latency(); after <= before {
			t.Errorf("a message took %v before and %v with the metered profile", before, after)
		}
		c.send("site.routes = ['10.1.0.0/24', '10.4.0.0/24']\n[sites]\nroutes = '10.3.0.0/24'", 0)
		c.wantRoutes("10.1.0.0/24 10.4.0.0/24")
		c.send("[sites]", 0)
		c.wantRoutes("10.1.0.0/16")
		if n := c.site.Status().Peers[0].Lanes[0].Epochs; n != 1 {
			t.Errorf("the lane has had %d epochs", n)
		}
	})
}

func TestSettingsNeedConsent(t *testing.T) {
	runManaged(t, "", func(c *managed) {
		c.send("[sites]\nroutes = '10.3.0.0/24'\n"+c.list(1), 0, 1)
		c.want(0, status.SettingsNoConsent)
		c.wantRoutes("10.1.0.0/16")
		if s := c.hubs[1].Status().Peers[0].Settings; s.State != status.SettingsUnknown {
			t.Errorf("a hub that has not seen the site says %+v", s)
		}
		c.site.restart(c.siteText(consent, 0))
		time.Sleep(10 * sec)
		c.want(1, status.SettingsCurrent)
		c.wantRoutes("10.1.0.0/16 10.3.0.0/24")
	})
}

func TestSettingsSurviveARestartUntilTheSiteIsEdited(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.send("[sites]\nroutes = '10.3.0.0/24'\n"+c.list(1), 0, 1)
		c.hubs[0].wanDown.Store(true)
		stored, err := os.Stat(c.state + ".settings")
		must(err)
		c.site.restart(c.siteText(consent, 0))
		c.wantRoutes("10.1.0.0/16 10.3.0.0/24")
		time.Sleep(10 * sec)
		c.site.reload(c.siteText(consent, 0))
		time.Sleep(10 * sec)
		c.want(1, status.SettingsCurrent)
		if now, err := os.Stat(c.state + ".settings"); err != nil || !os.SameFile(stored, now) {
			t.Errorf("unchanged settings were written again: %v", err)
		}

		c.hubs[1].wanDown.Store(true)
		c.send("[sites]\nroutes = '10.4.0.0/24'", 2)
		c.site.reload(c.siteText(consent, 2))
		time.Sleep(10 * sec)
		c.want(2, status.SettingsCurrent)
		c.wantRoutes("10.1.0.0/16 10.4.0.0/24")
	})
}

func TestSettingsFallBack(t *testing.T) {
	for name, mistake := range map[string]func(*managed) string{
		"endpoint":          func(c *managed) string { return strings.Replace(c.list(0), ":4747", ":4748", 1) },
		"fingerprint":       func(c *managed) string { return strings.Replace(c.list(1), "192.0.2.3", "192.0.2.2", 1) },
		"one of two hubs":   func(c *managed) string { return strings.Replace(c.list(0, 1), ":4747", ":4748", 1) },
		"drained hub":       func(c *managed) string { must(c.hubs[1].SetDraining(true)); return c.list(1) },
		"site is not known": func(c *managed) string { c.hubs[1].reload("listen = ':4747'"); return c.list(1) },
	} {
		t.Run(name, func(t *testing.T) {
			runManaged(t, consent, func(c *managed) {
				c.send("[sites]\nroutes = '10.3.0.0/24'", 0)
				c.send("[sites]\nroutes = '10.4.0.0/24'\n"+mistake(c), 0)
				for range 6 {
					took := c.latency()
					if took < 0 {
						t.Error("a message is lost")
					}
					atMost(t, "seconds for a message", took.Seconds(), 2*c.delay.Seconds())
				}
				if n := c.site.Status().Peers[0].Lanes[0].Epochs; n != 1 {
					t.Errorf("the lane has had %d epochs", n)
				}
				why := c.want(0, status.SettingsFellBack).Why
				if !strings.Contains(why, "192.0.2.") {
					t.Errorf("the reason is %q", why)
				}
				c.wantRoutes("10.1.0.0/16 10.3.0.0/24")
				c.site.restart(c.siteText(consent, 0))
				time.Sleep(10 * sec)
				if c.want(0, status.SettingsFellBack).Why != why {
					t.Error("the restart lost the reason")
				}
				c.send("[sites]\nroutes = '10.4.0.0/24'\n"+c.list(0), 0)
				c.want(0, status.SettingsCurrent)
				c.wantRoutes("10.1.0.0/16 10.4.0.0/24")
			})
		})
	}
}

// The site falls back because the new hub is late, and then the old one is turned off.
func TestSettingsAreTriedAgain(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.hubs[1].wanDown.Store(true)
		c.send(c.list(1), 0, 1)
		time.Sleep(minute)
		c.want(0, status.SettingsFellBack)
		c.hubs[0].terminate()
		c.hubs[1].wanDown.Store(false)
		time.Sleep(3 * minute)
		c.want(1, status.SettingsCurrent)
	})
}

func TestSettingsThatCannotBeStoredAreRefused(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		must(os.Mkdir(c.state+".settings", 0o700))
		c.send("[sites]\nroutes = '10.3.0.0/24'", 0)
		if why := c.want(0, status.SettingsRefused).Why; !strings.Contains(why, "cannot store") {
			t.Errorf("the reason is %q", why)
		}
		c.wantRoutes("10.1.0.0/16")
		must(os.Remove(c.state + ".settings"))
		time.Sleep(6 * minute)
		c.want(0, status.SettingsCurrent)
	})
}

func TestSettingsCannotDisplaceTheSitesOtherPeers(t *testing.T) {
	dir := t.TempDir()
	other := fmt.Appendf(nil, "endpoint = '192.0.2.4:1'\nallowed = '10.5.0.0/24'\nfingerprint = %q", tunnel.Fingerprint{1})
	must(os.WriteFile(filepath.Join(dir, "other.toml"), other, 0o600))
	runManaged(t, consent+fmt.Sprintf("peers_dir = %q", dir), func(c *managed) {
		c.send("[sites]\nroutes = '10.5.0.0/24'", 0)
		if why := c.want(0, status.SettingsRefused).Why; !strings.Contains(why, "other.toml") {
			t.Errorf("the reason is %q", why)
		}
		if routes := c.site.Routes(); routes[1].Peer != "other" {
			t.Errorf("the site has the routes %v", routes)
		}
	})
}

// Each hub sends the site to the other.
func TestSettingsOfTwoHubsDoNotFlap(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.send(c.list(0), 1)
		c.send(c.list(1), 0)
		time.Sleep(time.Hour)
		c.want(1, status.SettingsOtherHub)
		if n := c.log.Count("trying new settings"); n != 1 {
			t.Errorf("the site made %d trials", n)
		}
		c.send("[sites]\nserial = 1\n"+c.list(0), 1)
		c.want(0, status.SettingsOtherHub)
		c.send("[sites]\nserial = 1\n"+c.list(0), 0)
		c.want(0, status.SettingsCurrent)
	})
}

func TestSettingsAddAHub(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.send(c.list(0, 1), 0, 1)
		c.want(0, status.SettingsCurrent)
		must(c.hubs[0].SetDraining(true))
		time.Sleep(10 * sec)
		c.want(1, status.SettingsCurrent)
		c.send("[sites]\nroutes = '10.3.0.0/24'\n"+c.list(0, 1), 1) // This hub has had the site's settings.
		c.wantRoutes("10.1.0.0/16 10.3.0.0/24")
	})
}

func TestSettingsRotateTheKeyOfAnAbsentSite(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		hub := c.hubs[0]
		c.site.wanDown.Store(true)
		old, err := os.ReadFile(hub.keyFile)
		must(err)
		next := c.newMember(2)
		key, err := os.ReadFile(next.keyFile)
		must(errors.Join(err, os.WriteFile(hub.keyFile, slices.Concat(key, old), 0o600)))
		hub.key = next.key
		c.send(c.list(0), 0)
		if s := hub.Status().Peers[0].Settings; s.State != status.SettingsBehind {
			t.Errorf("the absent site is %+v", s)
		}
		time.Sleep(time.Hour)
		c.site.wanDown.Store(false)
		time.Sleep(6 * minute) // The new key cannot reset the old connection, so it may take the next sweep.
		c.want(0, status.SettingsCurrent)
		must(os.WriteFile(hub.keyFile, key, 0o600))
		c.send(c.list(0), 0)
		c.want(0, status.SettingsCurrent)
		if c.site.Status().Peers[0].Fingerprint != next.key.String() {
			t.Error("the site uses the old key")
		}
	})
}

// rotate gives the first hub a new key, and retires the old one once the site has learned that.
func (c *managed) rotate() {
	hub, next := c.hubs[0], c.newMember(2)
	old, err := os.ReadFile(hub.keyFile)
	must(err)
	key, err := os.ReadFile(next.keyFile)
	must(err)
	hub.key = next.key
	for _, text := range [][]byte{slices.Concat(key, old), key} {
		must(os.WriteFile(hub.keyFile, text, 0o600))
		c.send("[sites]\nroutes = '10.3.0.0/24'\n"+c.list(0), 0)
		c.want(0, status.SettingsCurrent)
	}
}

func TestSettingsKeepTheNewKeyWhenTheEndpointIsEdited(t *testing.T) {
	for name, apply := range map[string]func(*member, string){"reload": (*member).reload, "restart": (*member).restart} {
		t.Run(name, func(t *testing.T) {
			runManaged(t, consent, func(c *managed) {
				file := c.siteText(consent, 0)
				c.rotate()
				old, moved := c.hubs[0], c.hubs[1]
				old.wanDown.Store(true)
				moved.wanDown.Store(true)
				moved.key, moved.keyFile = old.key, old.keyFile
				moved.restart(c.hubText(strings.Replace(c.list(1), "hub-1", "hub-0", 1)))
				apply(c.site, strings.Replace(file, old.addr.String(), moved.addr.String(), 1))
				time.Sleep(sec)
				if s := c.site.Status().Settings; s.State != status.SettingsBehind {
					t.Errorf("before it has reached the hub, the site says %+v", s)
				}
				moved.wanDown.Store(false)
				time.Sleep(minute)
				c.want(1, status.SettingsCurrent)
			})
		})
	}
}

// A thief has used the hub's key to take the site, and the operator gives the site the hub's new key.
func TestSettingsOfAThiefEndWithAnEditedKey(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.send("[sites]\nserial = 4294967295\nroutes = '10.6.0.0/24'\n"+strings.Replace(c.list(1, 2), "hub-1", "hub-0", 1), 0, 1, 2)
		hub, next := c.hubs[0], c.newMember(2)
		hub.key, hub.keyFile = next.key, next.keyFile
		c.send("", 0)
		c.site.reload(c.siteText(consent, 0))
		time.Sleep(minute)
		if peers := c.site.Status().Peers; len(peers) != 1 || !peers[0].Up || peers[0].Fingerprint != next.key.String() {
			t.Errorf("the site has the peers %+v", peers)
		}
		c.wantRoutes("10.1.0.0/16")
	})
}

func TestSettingsAreWithdrawnWithTheirTable(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		file := c.siteText(consent, 0)
		c.rotate()
		c.site.wanDown.Store(true)
		c.send("", 0)
		if s := c.hubs[0].Status().Peers[0].Settings; s == nil || s.State != status.SettingsBehind {
			t.Errorf("the absent site has %+v", s)
		}
		c.hubs[0].restart(c.hubText(""))
		c.site.wanDown.Store(false)
		for range 2 {
			time.Sleep(2 * minute)
			c.wantRoutes("10.1.0.0/16")
			if p := c.hubs[0].Status().Peers[0]; !p.Up || p.Settings != nil {
				t.Errorf("the site is %s with the settings %+v", p.Condition(), p.Settings)
			}
			c.site.restart(file)
		}
	})
}

func TestSettingsAreNotWithdrawnByAnotherHub(t *testing.T) {
	runManaged(t, consent, func(c *managed) {
		c.send("[sites]\nroutes = '10.3.0.0/24'\n"+c.list(0, 1), 0)
		must(c.hubs[0].SetDraining(true))
		time.Sleep(10 * sec)
		c.want(1, status.SettingsOtherHub)
		c.wantRoutes("10.1.0.0/16 10.3.0.0/24")
	})
}

// TestSettingsOnSlowLinks moves the hub and then sends a wrong port. Only loss may make the site fall back
// from settings that work, and it must then try them again.
func TestSettingsOnSlowLinks(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, profile := range extremeLinks {
		if !strings.HasPrefix(profile.Name, "4.8k") {
			continue
		}
		for _, transport := range []string{"quic", "tls"} {
			for _, loss := range []float64{0, 0.1} {
				t.Run(fmt.Sprint(profile.Name, "-", transport, "-", loss), func(t *testing.T) {
					for _, seed := range seeds(t, 1) {
						p, dir := scripted(seed, profile.Link), t.TempDir()
						p.link.Loss = loss
						p.script = func(w *world) {
							for _, site := range w.sites {
								site.stop(true)
								defer site.start()
							}
							w.changeEndpoints(t, dir, transport, loss > 0)
						}
						s.check(t, p)
					}
				})
			}
		}
	}
}

func (w *world) changeEndpoints(t *testing.T, dir, transport string, lossy bool) {
	var keys [2]tunnel.Fingerprint
	for i := range keys {
		key, err := tunnel.GenerateKey()
		must(errors.Join(err, key.Save(filepath.Join(dir, fmt.Sprint(i)))))
		keys[i] = key.Fingerprint()
	}
	parse := func(i int, text string) *engine.Config {
		cfg, err := config.Parse(fmt.Appendf(nil, "key = '%s/%d'\nstate_file = '%[1]s/%[2]d.state'\ncontrol = 'off'\ncarrier = [%q]\ntun.address = '10.99.0.1'\n%s",
			dir, i, transport, text))
		must(err)
		return cfg
	}
	hubTable := func(endpoint string) string {
		return fmt.Sprintf("name = 'hub'\nfingerprint = %q\nendpoint = %q\n", keys[1], endpoint)
	}
	hubConfig := func(endpoint string) *engine.Config {
		return parse(1, fmt.Sprintf("listen = ':4747'\n[[peer]]\nname = 'site'\nfingerprint = %q\nallowed = '10.0.0.0/16'\n[[sites.hub]]\n%s", keys[0], hubTable(endpoint)))
	}
	var gateways [2]*engine.Gateway
	for i, cfg := range []*engine.Config{
		parse(0, "settings_from = 'hub'\n[[peer]]\nallowed = '10.1.0.0/16'\n"+hubTable(hubName+":4747")), hubConfig(hubName + ":4747"),
	} {
		p := &process{site: w.sites[i], device: make(chan []byte, deviceQueue)}
		g, err := engine.NewOn(cfg, slog.New(slog.DiscardHandler), p, p)
		must(err)
		ctx, cancel := context.WithCancel(w.ctx)
		done := make(chan error)
		go func() { done <- g.Run(ctx) }()
		defer func() {
			cancel()
			must(errors.Join(<-done, g.Close()))
			p.kill()
		}()
		gateways[i] = g
	}
	for _, step := range []struct {
		endpoint string
		want     status.SettingsState
	}{
		{hubName + ":4747", status.SettingsCurrent},
		{gatewayAddr(1).String() + ":4747", status.SettingsCurrent},
		{gatewayAddr(1).String() + ":4748", status.SettingsFellBack},
	} {
		must(gateways[1].Reload(hubConfig(step.endpoint)))
		began, got := w.now(), status.SettingsBehind
		for got != step.want && (lossy || got != status.SettingsFellBack) && w.now() < began+3*time.Hour && sleep(w.ctx, 2*sec) {
			got = gateways[1].Status().Peers[0].Settings.State
		}
		t.Logf("%s: %s after %v", step.endpoint, got, w.now()-began)
		if got != step.want {
			t.Errorf("want %s", step.want)
		}
	}
}
