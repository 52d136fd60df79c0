package enrol

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

// listen serves enrolments on loopback, and returns the options of an invited site.
func (h *testHub) listen(handle tunnel.EnrolHandler) JoinOptions {
	key, err := tunnel.LoadKey(h.cfg.Key)
	must(h.t, err)
	listener, err := tunnel.New(tunnel.Config{Key: key, Listen: "127.0.0.1:0", Enrol: handle, Logger: slog.New(slog.DiscardHandler)})
	must(h.t, err)
	h.t.Cleanup(func() { listener.Close() })
	h.cfg.Enrol.Endpoint = listener.Addr().String()
	return JoinOptions{Token: h.invite(terms("plant", 1, "10.1.0.0/16", "")), Config: filepath.Join(h.t.TempDir(), "etc", "sheaf.toml")}
}

func TestJoinedSiteAsksItsOtherHubs(t *testing.T) {
	h := newHub(t)
	for i, handle := range []tunnel.EnrolHandler{newHub(t).server.Handle, h.server.Handle} { // The first does not know the site.
		other := newHub(t).listen(handle).Token
		hub := config.EnrolHub{Name: fmt.Sprint("other-", i), Endpoint: other.Endpoint, Fingerprint: config.Fingerprints{other.Hub.String()}}
		h.cfg.Enrol.Hubs = append(h.cfg.Enrol.Hubs, hub)
	}
	unready := NewServer(h, slog.New(slog.DiscardHandler))
	o := h.listen(func(from netip.Addr, key tunnel.Fingerprint, message []byte) []byte {
		if asksForCurrentGrant(message) {
			return unready.Handle(from, key, message)
		}
		return h.server.Handle(from, key, message)
	})
	_, _, err := Join(t.Context(), o)
	must(t, err)
	before := readText(t, o.Config)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	g, _, err := Join(ctx, JoinOptions{Config: o.Config, Retrying: func(error) { cancel() }})
	must(t, err)
	if after := readText(t, o.Config); g.Name != "plant" || after != before {
		t.Errorf("the site is %s, and has the configuration:\n%s", g.Name, after)
	}
}

func TestJoinCanBeRepeated(t *testing.T) {
	h := newHub(t)
	first, interrupt := context.WithCancel(t.Context())
	interrupted, resume := context.WithCancel(t.Context())
	o := h.listen(func(from netip.Addr, key tunnel.Fingerprint, message []byte) []byte {
		reply := h.server.Handle(from, key, message)
		interrupt()
		<-interrupted.Done()
		return reply
	})
	_, _, err := Join(first, o)
	resume()
	if !errors.Is(err, ErrUnreachable) {
		t.Fatalf("without a reply: %v", err)
	}
	o.Attached = prefixes("10.2.0.7/24")
	_, _, err = Join(t.Context(), o)
	wantError(t, err, "conflicts with this host's address 10.2.0.7")
	o.Attached = prefixes("10.99.7.7/8") // A cellular address inside the pool does no harm.
	if _, created, err := Join(t.Context(), o); !created {
		t.Fatal(err)
	}
	edited := "profile = \"metered\"\n" + readText(t, o.Config)
	must(t, os.WriteFile(o.Config, []byte(edited), 0o644))
	if _, created, err := Join(t.Context(), o); created || err != nil || readText(t, o.Config) != edited {
		t.Errorf("a repeated join: %v, %v", created, err)
	}
	cfg, err := config.Load(o.Config)
	must(t, err)
	must(t, cfg.Inspect())
	if got := fmt.Sprint(cfg.TUN.Address, cfg.Peers[0].Allowed); got != "[10.99.0.2/32] [10.99.0.1/32 10.2.0.0/24]" {
		t.Errorf("got %s", got)
	}

	other := o
	other.Token.secret[0]++
	other.Token.Hub[0]++
	other.Token.Endpoint = "127.0.0.1:1"
	_, _, err = Join(t.Context(), other)
	wantError(t, err, "never overwritten")
	must(t, os.Remove(cfg.Key))
	_, _, err = Join(t.Context(), o)
	wantError(t, err, "never overwritten")
}

func TestJoinRetriesOnlyWhatMayPass(t *testing.T) {
	h := newHub(t)
	starting := NewServer(h, slog.New(slog.DiscardHandler))
	o := h.listen(starting.Handle)
	o.Retrying = func(err error) {
		wantError(t, err, "busy")
		starting.Configure(h.cfg)
	}
	o.Suffix = "a"
	_, _, err := Join(t.Context(), o)
	wantError(t, err, "fixes the name plant")
}

// A captive portal shows another key, or knows nothing of enrolment. So may a misconfigured hub.
func TestOnlyThePinnedKeyCanRefuse(t *testing.T) {
	h := newHub(t)
	otherKey := h.listen(h.server.Handle)
	otherKey.Token.Hub[0]++
	for want, o := range map[string]JoinOptions{"not the hub that issued the token": otherKey, "[enrol] table": newHub(t).listen(nil)} {
		ctx, giveUp := context.WithCancel(t.Context())
		o.Retrying = func(error) { giveUp() }
		_, _, err := Join(ctx, o)
		wantError(t, err, want)
		if !errors.Is(err, ErrUnreachable) {
			t.Errorf("this is final: %v", err)
		}
	}
}

func TestUnfitHostKeepsTheUse(t *testing.T) {
	h := newHub(t)
	o := h.listen(h.server.Handle)
	o.Attached = prefixes("10.2.0.7/24")
	_, _, err := Join(t.Context(), o)
	wantError(t, err, "10.2.0.7; the token was not used")
	o.Attached = prefixes("10.2.1.7/23")
	_, _, err = Join(t.Context(), o)
	wantError(t, err, "10.2.0.0/24 lies inside this host's network 10.2.0.0/23")
	o.Attached = prefixes("10.64.0.7/9")
	_, _, err = Join(t.Context(), o)
	wantError(t, err, "lies inside this host's network 10.0.0.0/9")
	o.Attached, o.Config = prefixes("10.99.0.2/31"), filepath.Join(t.TempDir(), "sheaf.toml") // This is another host.
	if g, _, err := Join(t.Context(), o); err != nil || g.Addresses[0].String() != "10.99.0.4" {
		t.Errorf("got %v, %v", g, err)
	}
}

func TestHostWithoutIPv6(t *testing.T) {
	join := func(pool string) (*testHub, JoinOptions, error) {
		hub := hubOptions(t)
		hub.Pool = prefixes(pool)
		h := newHubWith(t, hub)
		o := h.listen(h.server.Handle)
		o.NoIPv6 = true
		_, _, err := Join(t.Context(), o)
		return h, o, err
	}
	h, _, err := join("fd99::/64")
	wantError(t, err, "needs IPv6")
	if len(h.peers) > 0 {
		t.Error("the token was used")
	}
	_, o, err := join("10.99.0.0/16 fd99::/64")
	must(t, err)
	if text := readText(t, o.Config); strings.Contains(text, "fd99") || !strings.Contains(text, "10.99.0.2/32") {
		t.Errorf("the site has:\n%s", text)
	}
}

func TestSiteGetsTheCurrentHubs(t *testing.T) {
	h := newHub(t)
	o := h.listen(h.server.Handle)
	h.cfg.Enrol.Hubs = []config.EnrolHub{{Name: "second", Fingerprint: config.Fingerprints{tunnel.Fingerprint{2}.String()}, Endpoint: "gw2.example.net:4747"}}
	h.server.Configure(h.cfg)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	cfg, err := config.Load(o.Config)
	must(t, err)
	if p := cfg.Peers; len(p) != 2 || p[1].Endpoint != "gw2.example.net:4747" || !slices.Equal(p[0].Allowed, p[1].Allowed) {
		t.Errorf("the site has the peers %v", p)
	}
}

func TestSiteFollowsTheHubIntoSplitMode(t *testing.T) {
	for _, split := range []bool{false, true} {
		options := hubOptions(t)
		options.Split = split
		h := newHubWith(t, options)
		o := h.listen(h.server.Handle)
		_, _, err := Join(t.Context(), o)
		must(t, err)
		site, err := config.Load(o.Config)
		must(t, err)
		if (h.cfg.Split != nil) != split || (site.Split != nil) != split {
			t.Errorf("split=%v: the hub has %v, and the site %v", split, h.cfg.Split, site.Split)
		}
	}
}

func TestBrokersPortReachesTheSite(t *testing.T) {
	options := hubOptions(t)
	options.Metered = true
	options.Brokers = []netip.AddrPort{netip.MustParseAddrPort("10.2.0.10:31883"), netip.MustParseAddrPort("10.2.0.10:8883")}
	h := newHubWith(t, options)
	o := h.listen(h.server.Handle)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	site, err := config.Load(o.Config)
	must(t, err)
	if hub, site := strings.Join(h.cfg.Bindings(), " "), strings.Join(site.Protocols, " "); hub != "auto@31883" || site != hub {
		t.Errorf("the hub has %q, and the site %q", hub, site)
	}
}

// grantWith returns a valid reply in which the given fields are added or replaced.
func grantWith(fields string) []byte {
	return []byte(`{"grant":{"name":"a","hub":"b","addresses":["10.99.0.2"],"routes":["10.2.0.0/24"],` + fields + `}}`)
}

var badGrants = map[string]string{
	`"name":"a\nlisten = \":1\""`: "name", `"hub":"\u001b[2J"`: "name", `"addresses":[]`: "no address",
	`"addresses":["127.0.0.1"]`: "unicast", `"addresses":[""]`: "unicast", `"addresses":["fd00::1%\n"]`: "zone",
	`"routes":["0.0.0.0/0"]`: "unicast", `"routes":["128.0.0.0/7"]`: "unicast", `"routes":["fe80::/64"]`: "unicast",
	`"subnets":[""]`: "unicast", `"mapped":["10.1.0.0/24"]`: "do not match", `"transports":["plain"]`: "quic or tls",
	`"ports":[0]`: "port is 0", `"ports":[` + strings.Repeat("1,", config.MaxEnrolPrefixes) + `1]`: "too many",
	`"brokers":["127.0.0.1:22"]`: "outside the routes", `"other_hubs":[{"name":"c"}]`: "fingerprint",
	`"routes":[` + strings.Repeat(`"10.0.0.0/8",`, config.MaxEnrolPrefixes) + `"10.0.0.0/8"]`: "at most",
	`"other_hubs":[` + strings.Repeat(`{},`, config.MaxEnrolHubs) + `{}]`:                     "too many",
}

func TestReplyIsUntrusted(t *testing.T) {
	_, err := parseReply(grantWith(`"routes":["10.0.0.0/8"],"a later field":1`))
	must(t, err)
	for fields, want := range badGrants {
		_, err := parseReply(grantWith(fields))
		wantError(t, err, want)
	}
	_, err = parseReply([]byte(`{"refusal":{"reason":"a\nb` + strings.Repeat("c", 2*maxReason) + `"}}`))
	wantError(t, err, `"a\nb`)
	if len(err.Error()) > maxReason+30 {
		t.Errorf("the error has %d bytes", len(err.Error()))
	}
}

func TestLargestGrantFits(t *testing.T) {
	name := strings.Repeat("n", 200)
	g := Grant{Name: name, Hub: name, Transports: []string{"quic", "tls"}}
	a := netip.MustParseAddr("fdff:ffff:ffff:ffff:ffff:ffff:ffff:f000")
	g.Addresses = []netip.Addr{a, a.Prev()}
	for range config.MaxEnrolPrefixes {
		a = a.Next()
		g.Routes, g.Brokers = append(g.Routes, hostPrefix(a)), append(g.Brokers, netip.AddrPortFrom(a, 65535))
	}
	g.Subnets, g.Mapped = g.Routes, g.Routes
	g.OtherHubs = slices.Repeat([]config.EnrolHub{{
		Name: name, Endpoint: strings.Repeat("h", 253) + ":1", Fingerprint: config.Fingerprints{tunnel.Fingerprint{1}.String(), tunnel.Fingerprint{2}.String()},
	}}, config.MaxEnrolHubs)
	b, _ := json.Marshal(reply{Grant: &g})
	if _, err := parseReply(b); err != nil || len(b) > tunnel.MaxEnrolMessage {
		t.Errorf("%d bytes: %v", len(b), err)
	}
}

// FuzzReply checks that no reply adds a line to the site's configuration.
func FuzzReply(f *testing.F) {
	f.Add(grantWith(`"transports":["tls"]`))
	for fields := range badGrants {
		f.Add(grantWith(fields))
	}
	allowed := []string{"#", "key", "carrier", "settings_from", "settings_replace", "[tun]", "address", "[[peer]]", "name", "fingerprint", "endpoint", "allowed", "reach", "group"}
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := parseReply(b)
		if err != nil {
			return
		}
		text, _ := g.render(sampleToken, tunnel.Key{}, layout{}, nil)
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 0 && !slices.Contains(allowed, words[0]) {
				t.Errorf("the configuration has the line %q", line)
			}
		}
	})
}

func TestServerOfAForward(t *testing.T) {
	for _, c := range []struct{ brokers, to, want string }{
		{"10.2.0.1:8883", "", `to = "10.2.0.1:8883"`},
		{"10.2.0.1:4222 10.2.0.2:1883", "", `to = "10.2.0.2:1883"`},
		{"[fd00::1]:1883 10.2.0.1:1883", "", `to = "10.2.0.1:1883"`},
		{"10.2.0.1:1883", "10.2.0.9:80", `to = "10.2.0.9:80"`},
		{"10.2.0.1:1883 10.2.0.2:1883", "", "must name its server"},
		{"10.2.0.1:883 10.2.0.1:4222", "", "must name its server"},
		{"", "", "must name its server"},
		{"10.2.0.1:1883", "10.3.0.1:1883", "outside its routes"},
	} {
		g, err := parseReply(grantWith(`"name":"a"`))
		must(t, err)
		for broker := range strings.FieldsSeq(c.brokers) {
			g.Brokers = append(g.Brokers, netip.MustParseAddrPort(broker))
		}
		text, err := g.render(sampleToken, tunnel.Key{}, layout{}, []config.Forward{{From: "tcp::1883", To: c.to}})
		if got := fmt.Sprint(string(text), err); !strings.Contains(got, c.want) || strings.Contains(got, "[tun]") {
			t.Errorf("brokers %q, to %q: got %s, want %s", c.brokers, c.to, got, c.want)
		}
	}
}

// A port alone would mean loopback, which a container's published port does not reach.
func TestAdviceForAForwardKeepsItsAddress(t *testing.T) {
	for _, from := range []string{":1883", "0.0.0.0:8883", "127.0.0.1:1884", "[::]:4222"} {
		_, err := new(Grant).serverOf(config.Forward{From: "tcp:" + from})
		if want := "as in " + from + "=ADDR:PORT,"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestDryRunFetchesTheGrantAndWritesNothing(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	before := readText(t, o.Config)
	h.peers[0].Allowed = append(h.peers[0].Allowed, config.Prefix{Prefix: netip.MustParsePrefix("10.7.0.0/24")})
	g, _, err := Join(t.Context(), JoinOptions{Config: o.Config, DryRun: true})
	must(t, err)
	if len(g.Subnets) != 2 || readText(t, o.Config) != before {
		t.Errorf("got the subnets %v and the file:\n%s", g.Subnets, readText(t, o.Config))
	}
}
