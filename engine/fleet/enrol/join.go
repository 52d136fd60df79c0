package enrol

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/settings"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// JoinOptions describes a site's enrolment.
type JoinOptions struct {
	// Token may be zero at a site that has joined. Join then fetches what the hub has for the site now.
	Token  Token
	Config string // Config is the path of the file to create.
	// Endpoint, if set, is dialled and saved instead of the token's. The hub's key stays pinned.
	Endpoint string
	// Suffix replaces the number in the site's name if the token has several uses.
	Suffix string
	// Forward, if set, makes a new configuration use userspace mode instead of a TUN interface. An
	// entry without a server leads to the hub's broker.
	Forward []config.Forward
	// TLS makes the site answer TLS for the name of the hub's broker.
	TLS bool
	// Attached holds the addresses of the host's interfaces, with their prefix lengths. The tunnel
	// must take neither these addresses nor a part of their networks.
	Attached []netip.Prefix
	NoIPv6   bool           // NoIPv6 leaves the IPv6 addresses and routes out of the configuration.
	Network  tunnel.Network // The default is the host's network.
	// Retrying, if set, is called with the error of each attempt that will be repeated.
	Retrying func(error)
	// Updated, if set, is called after Join has edited an existing configuration. It gets the path
	// of a copy of the previous text, and a description of each changed setting.
	Updated func(previous string, changes []string)
	// DryRun makes Join only return the current grant of a site that has joined, and write nothing. Token is ignored.
	DryRun bool
}

// ErrUnreachable reports that an enrolment ran out of time. Repeating it is safe.
var ErrUnreachable = errors.New("cannot enrol at the hub")

// An unansweredError is the failure of an attempt that nothing has answered. It matches [ErrUnreachable].
type unansweredError struct{ error }

func (e unansweredError) Unwrap() []error { return []error{e.error, ErrUnreachable} }

// The pause between attempts doubles within these limits, and is then randomised.
const minPause, maxPause = time.Second, time.Minute

// Join enrols a site and creates its key and configuration. It retries until ctx ends. If an
// earlier Join at the same hub wrote the configuration, it changes only what the hub now assigns
// differently, and keeps all other edits.
func Join(ctx context.Context, o JoinOptions) (g *Grant, created bool, err error) {
	if o.DryRun {
		g, err = o.fetchGrant(ctx)
		return g, false, err
	}
	// Local problems come first, so that they do not use up the token.
	if o.Endpoint != "" {
		if err := config.CheckPublicEndpoint(o.Endpoint); err != nil {
			return nil, false, err
		}
	}
	if len(o.Forward) > 0 && !netstack.HasStack {
		return nil, false,
			errors.New("the slim build cannot forward ports: join with a TUN interface, or install the full build")
	}
	if o.TLS {
		if err := o.prepareTLS(); err != nil {
			return nil, false, err
		}
	}
	if !o.hasToken() {
		if err := o.useSavedHub(); err != nil {
			return nil, false, err
		}
	}
	earlier, err := o.readEarlier()
	if err != nil {
		return nil, false, err
	}
	if earlier != nil { // The running gateway's own address is no conflict.
		o.Attached = slices.DeleteFunc(slices.Clone(o.Attached), func(p netip.Prefix) bool {
			return slices.Contains(earlier.addresses(), p.Addr())
		})
	}
	dir, err := openConfigDir(o.Config)
	if err != nil {
		return nil, false, err
	}
	defer dir.Close()
	key, err := dir.ensureKey()
	if err != nil {
		return nil, false, err
	}
	if g, err = o.ask(ctx, key); err != nil {
		return nil, false, err
	}
	if !o.TLS {
		g.NamedBroker = nil // Only the site can choose to terminate TLS.
	}
	if err := o.save(dir, earlier, g, key); err != nil {
		return nil, false, fmt.Errorf("the hub enrolled this site as %s, but %w; fix that and repeat the command",
			g.Name, err)
	}
	return g, earlier == nil, nil
}

// fetchGrant asks the hub what it has for this site now.
func (o *JoinOptions) fetchGrant(ctx context.Context) (*Grant, error) {
	cfg, err := config.Load(o.Config)
	if err != nil {
		return nil, err
	}
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	if err := o.useSavedHub(); err != nil {
		return nil, err
	}
	return o.ask(ctx, key)
}

// save writes a new configuration for a grant, or updates the earlier one.
func (o *JoinOptions) save(dir configDir, earlier *siteConfig, g *Grant, key tunnel.Key) error {
	isRepeated := earlier != nil && earlier.repeated
	if err := o.host().fit(g); err != nil && !isRepeated {
		return err
	}
	if err := o.ensureCertificate(g); err != nil {
		return err
	}
	if earlier != nil {
		return o.update(g, key)
	}
	text, err := g.render(o.dialled(), key, dir.layout, o.Forward)
	if err != nil {
		return err
	}
	if err := dir.writeConfig(text); err != nil {
		return err
	}
	return g.facts(o.Token, key).Store(o.Config)
}

// dialled returns the token with the endpoint that is in use.
func (o *JoinOptions) dialled() Token {
	t := o.Token
	t.Endpoint = cmp.Or(o.Endpoint, t.Endpoint)
	return t
}

func (o *JoinOptions) host() siteHost {
	if len(o.Forward) > 0 { // Userspace mode takes nothing from the host.
		return siteHost{}
	}
	h := siteHost{NoIPv6: o.NoIPv6}
	for _, own := range o.Attached {
		h.Addresses = append(h.Addresses, own.Addr())
		if settings.HasHosts(own) {
			h.LANs = append(h.LANs, own.Masked())
		}
	}
	return h
}

// keyID returns the part of a key's fingerprint by which a repeated join recognises its configuration.
func keyID(key tunnel.Key) string { return configedit.KeyID(key.Fingerprint().String()) }

// ask repeats the request until the hub gives a final answer.
func (o *JoinOptions) ask(ctx context.Context, key tunnel.Key) (*Grant, error) {
	var last error
	for pause := minPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		g, retry, err := o.attempt(ctx, key)
		if !retry {
			return g, err
		}
		if ctx.Err() != nil {
			last = cmp.Or(last, err)
			break
		}
		if g := o.askOtherHubs(ctx, key); g != nil {
			return g, nil
		}
		last = err
		if o.Retrying != nil {
			o.Retrying(err)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("%w %s: %w", ErrUnreachable, o.dialled().Endpoint, cmp.Or(last, ctx.Err()))
}

// askOtherHubs returns the current grant from one of a joined site's further hubs, or nil.
// Their refusals are not final, because they may lack the site's file.
func (o *JoinOptions) askOtherHubs(ctx context.Context, key tunnel.Key) *Grant {
	if o.hasToken() || o.Endpoint != "" {
		return nil
	}
	hubs, err := savedHubs(o.Config)
	if err != nil {
		return nil
	}
	other := *o
	for _, other.Token = range hubs[1:] {
		if g, _, err := other.attempt(ctx, key); err == nil {
			return g
		}
	}
	return nil
}

func (o *JoinOptions) request() request {
	r := request{Suffix: o.Suffix, siteHost: o.host()}
	r.Addresses = r.Addresses[:min(len(r.Addresses), maxHostAddresses)]
	r.LANs = r.LANs[:min(len(r.LANs), maxHostAddresses)]
	switch {
	case !o.hasToken():
		r.Joined = true
	case o.TLS:
		r.TLS = &tlsRequest{Secret: o.Token.secret[:]}
	default:
		r.Secret = o.Token.secret[:]
	}
	return r
}

// attempt makes one exchange. Only a reply from the owner of the pinned key is final, because any
// failure before that may come from another server, such as a captive portal.
func (o *JoinOptions) attempt(ctx context.Context, key tunnel.Key) (g *Grant, retry bool, err error) {
	t := o.dialled()
	message, _ := json.Marshal(o.request()) // This type cannot fail.
	answer, err := tunnel.Enrolment{Key: key, Endpoint: t.Endpoint, Listener: t.Hub, Network: o.Network}.Exchange(ctx,
		message)
	switch {
	case errors.Is(err, tunnel.ErrWrongKey):
		return nil, true,
			fmt.Errorf("what answers there is not the hub that issued the token, or its key has changed: %w", err)
	case errors.Is(err, tunnel.ErrNoEnrolment):
		return nil, true, fmt.Errorf(
			"%w: if it is the hub and not a captive portal, restart it with an [enrol] table",
			tunnel.ErrNoEnrolment)
	case err != nil:
		return nil, true, unansweredError{err}
	}
	if g, err = parseReply(answer.Message); err != nil {
		refusal, refused := errors.AsType[*Refusal](err)
		return nil, refused && refusal.Temporary, err
	}
	return g, false, checkNoLoop(g.Routes, answer.From.String())
}

// consent lets the hub change what it has chosen at enrolment.
const consent = `# The hub may change this site's hubs, routes, protocols, batching and split mode. Other keys in this file win.
settings_from = %q
settings_replace = ["hubs", "routes"]
`

// render returns the site's configuration for a valid grant. The pinned key and the endpoint
// come from the token.
func (g *Grant) render(t Token, key tunnel.Key, l layout, forwards []config.Forward) ([]byte, error) {
	b := fmt.Appendf(nil, "%s\n%s", configedit.JoinHeader, l.renderPaths())
	if len(g.Transports) > 0 {
		b = fmt.Appendf(b, "carrier = %s\n", configedit.List(g.Transports))
	}
	if g.Split && len(g.Ports) > 0 {
		b = fmt.Appendf(b, protocolsKey, configedit.List(binding.Auto(g.Ports)))
	}
	b = fmt.Appendf(b, consent, g.Hub)
	if len(forwards) == 0 {
		b = append(b, l.renderTUN()...)
	}
	b = fmt.Appendf(b, "address = %s\n", configedit.List(hostPrefixes(g.Addresses)))
	for _, f := range forwards {
		server, err := g.serverOf(f)
		if err != nil {
			return nil, err
		}
		b = fmt.Appendf(b, "\n[[forward]]\nfrom = %q\nto = %q\n", f.From, server)
		if f.Proxy {
			b = append(b, "proxy = true\n"...)
		}
	}
	if g.Split {
		b = append(b, splitTable...)
	}
	tables, _ := g.tlsTables(new(config.Config)) // Only an existing table can conflict.
	b = append(b, tables...)
	first := config.EnrolHub{Name: g.Hub, Fingerprint: config.Fingerprints{t.Hub.String()}, Endpoint: t.Endpoint}
	for _, hub := range append([]config.EnrolHub{first}, g.OtherHubs...) {
		b = fmt.Appendf(b, "\n[[peer]]\nname = %q\nfingerprint = %s\nendpoint = %q\nallowed = %s\n",
			hub.Name, configedit.List(hub.Fingerprint), hub.Endpoint, configedit.List(g.Routes))
		b = append(b, g.renderReach(forwards)...)
		if len(g.OtherHubs) > 0 {
			b = append(b, "group = \"hubs\"\n"...)
		}
	}
	if err := checkSite(b, key); err != nil {
		return nil, err
	}
	return b, nil
}

func (g *Grant) facts(t Token, key tunnel.Key) configedit.JoinFacts {
	note := &configedit.JoinNote{LANs: g.Subnets, Brokers: g.Brokers, Managed: g.Managed}
	return configedit.JoinFacts{Name: g.Name, Invitation: t.ID(), Key: keyID(key), Note: note}
}

// serverOf returns the server of a forward. The default is the hub's only broker, or else its only
// broker with the forward's own port. A site that terminates TLS prefers its TLS server.
func (g *Grant) serverOf(f config.Forward) (netip.AddrPort, error) {
	if f.To != "" {
		server, err := netip.ParseAddrPort(f.To)
		if err == nil && !contains(g.Routes, server.Addr()) {
			err = fmt.Errorf("the server %v is outside its routes %v", server, g.Routes)
		}
		return server, err
	}
	hasOwnPort := func(b netip.AddrPort) bool { return strings.HasSuffix(f.From, fmt.Sprint(":", b.Port())) }
	if g.NamedBroker != nil {
		if i := slices.IndexFunc(g.NamedBroker.Passthrough, hasOwnPort); i >= 0 &&
			contains(g.Routes, g.NamedBroker.Passthrough[i].Addr()) {
			return g.NamedBroker.Passthrough[i], nil
		}
	}
	brokers := prefer(slices.Concat(g.TLSServers(), g.Brokers), hasOwnPort)
	// A hub can have its own broker at two addresses.
	brokers = prefer(brokers, func(b netip.AddrPort) bool { return b.Addr().Is4() })
	if len(brokers) > 0 && slices.Contains(g.TLSServers(), brokers[0]) {
		return brokers[0], nil
	}
	if len(brokers) != 1 {
		return netip.AddrPort{}, fmt.Errorf(
			"the forward from %s must name its server, as in %s=ADDR:PORT, "+
				"because the hub offers the brokers %v and the routes %v",
			f.From, strings.TrimPrefix(f.From, "tcp:"), g.Brokers, g.Routes)
	}
	return brokers[0], nil
}

// prefer returns the brokers that match, or all of them if none does.
func prefer(brokers []netip.AddrPort, matches func(netip.AddrPort) bool) []netip.AddrPort {
	if !slices.ContainsFunc(brokers, matches) {
		return brokers
	}
	return slices.DeleteFunc(slices.Clone(brokers), func(b netip.AddrPort) bool { return !matches(b) })
}

// checkSite validates the text of a site's configuration.
func checkSite(text []byte, key tunnel.Key) error {
	cfg, err := config.Parse(text)
	if err == nil {
		_, err = config.NewPeerIndex(cfg, key.Fingerprint())
	}
	if err != nil {
		return fmt.Errorf("its settings are invalid: %w", err)
	}
	return nil
}
