package enrol

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/cli"
)

// relayFlags holds the flags of init for the brokers to which the hub itself connects.
type relayFlags struct {
	ca      string
	alpn    []string
	noCheck bool
}

var flagTerms = brokercheck.Terms{
	Address: "--broker", ServerName: "--broker", CA: "--broker-ca", ALPN: "--broker-alpn",
	UseTLS: "write the URL with mqtts://, amqps:// or tls://",
}

// addUpstreams tests each relayed broker, and adds its [[upstream]] table to the options.
func (f *relayFlags) addUpstreams(cmd *cobra.Command, brokers []broker, o *enrol.InitOptions) (err error) {
	if err := f.checkFlags(brokers); err != nil {
		return cli.UsageError(cmd, err)
	}
	if f.ca != "" {
		if o.UpstreamCA, err = readCertificates(f.ca); err != nil {
			return fmt.Errorf("--broker-ca: %w", err)
		}
	}
	for _, b := range brokers {
		if !b.isRelayed() {
			continue
		}
		u := f.upstream(b, o.Pool)
		if !f.noCheck {
			r := tryUpstream(cmd, &u, b, o.Endpoint)
			if err := reportUpstream(cmd, &u, r); err != nil {
				return err
			}
		}
		o.Upstreams = append(o.Upstreams, u)
	}
	o.Upstreams = append(o.Upstreams, passthroughUpstreams(brokers, o)...)
	return nil
}

// webPorts are those on which providers serve HTTPS and WebSocket under a broker's name.
var webPorts = []uint16{443, 8443}

// passthroughUpstreams returns the tables for the other services of the broker for whose name a site may answer.
func passthroughUpstreams(brokers []broker, o *enrol.InitOptions) (all []config.Upstream) {
	i := slices.IndexFunc(o.Upstreams, func(u config.Upstream) bool {
		_, notIP := netip.ParseAddr(u.Credentials().ServerName)
		return !u.Plaintext && notIP != nil
	})
	if i < 0 {
		return nil
	}
	named := o.Upstreams[i]
	name := named.Credentials().ServerName
	if (broker{host: name}).isLocal() {
		// No device knows the broker by that name, and the hub's own ports must stay closed.
		return nil
	}
	_, ownPort, _ := splitAddress(named.To, 0)
	for _, port := range webPorts {
		isTaken := slices.ContainsFunc(brokers, func(b broker) bool { return b.takes(port) })
		if isTaken || (port == ownPort && len(named.ALPN) == 0) { // Without ALPN, nothing tells MQTT from HTTPS there.
			continue
		}
		all = append(all, config.Upstream{
			Servers:     serversOnHub(o.Pool, port),
			To:          joinAddress(name, port),
			CA:          named.CA,
			Passthrough: true,
		})
	}
	return all
}

func serversOnHub(pools []netip.Prefix, port uint16) (servers []string) {
	for _, at := range onHub(pools, port) {
		servers = append(servers, at.String())
	}
	return servers
}

func (f *relayFlags) impliesTLS() bool { return f.ca != "" || len(f.alpn) > 0 }

func (f *relayFlags) usesTLS(b broker) bool {
	return b.tls == brokeraddr.TLSOn || (b.isRelayed() && b.tls == brokeraddr.TLSIfRequired && f.impliesTLS())
}

// checkFlags refuses TLS settings that nothing would use, and two brokers on one port of the hub.
func (f *relayFlags) checkFlags(brokers []broker) error {
	if f.impliesTLS() && !slices.ContainsFunc(brokers, f.usesTLS) {
		return errors.New(
			"--broker-ca and --broker-alpn need a broker with TLS, such as --broker mqtts://broker.example.com")
	}
	for i, b := range brokers {
		for j, other := range brokers {
			if b.isRelayed() && i != j && other.takes(b.relayPort) {
				return fmt.Errorf("--broker: %s and %s both need port %d of the hub's tunnel address: "+
					"name one here, and add the other as an [[upstream]] (see examples/tls/upstream.toml)",
					b.address(), other.address(), b.relayPort)
			}
		}
	}
	return nil
}

// upstream returns the table that serves a broker on the hub's tunnel addresses.
func (f *relayFlags) upstream(b broker, pools []netip.Prefix) config.Upstream {
	u := config.Upstream{Servers: serversOnHub(pools, b.relayPort), To: b.address(), Plaintext: !f.usesTLS(b)}
	if !u.Plaintext {
		u.CA = f.ca
		u.ALPN = f.alpn
	}
	return u
}

// tryUpstream connects to a broker, and adapts the table to what it finds.
func tryUpstream(cmd *cobra.Command, u *config.Upstream, b broker, endpoint string) brokercheck.Result {
	r := brokercheck.Try(cmd.Context(), u)
	if r.Outcome == brokercheck.ExpectsTLS && b.tls == brokeraddr.TLSIfRequired {
		u.Plaintext = false
		r = brokercheck.Try(cmd.Context(), u)
	}
	hub, _, _ := splitAddress(endpoint, 0)
	if r.Outcome != brokercheck.Unreachable || u.Plaintext || !strings.EqualFold(hub, b.host) {
		return r
	}
	// A host behind a NAT often cannot reach its own public address. The certificate shows whether
	// the server on loopback is the broker.
	local := *u
	local.To = joinAddress("localhost", b.port)
	local.ServerName = b.host
	if second := brokercheck.Try(cmd.Context(), &local); second.Outcome != brokercheck.Unreachable {
		*u = local
		return second
	}
	return r
}

// reportUpstream prints the result of a test, and returns an error if the hub could not use the broker.
func reportUpstream(cmd *cobra.Command, u *config.Upstream, r brokercheck.Result) error {
	const invite = "add --certificate FILE --key FILE when you invite a site"
	switch w := cmd.OutOrStdout(); {
	case r.Outcome == brokercheck.CertificateRefused:
		fmt.Fprintf(w, "%s has a valid certificate. It requires a client certificate, so %s.\n", u.To, invite)
	case r.Outcome != brokercheck.Accepted:
		problem, fix := r.Explain(u.To, flagTerms)
		cmd.PrintErrf("sheaf: %s\nTo fix this, %s.\nNothing was written. To set up the hub without testing the broker, add --no-check.\n",
			problem, fix)
		return cli.ExitCode(cli.ExitFailing)
	case u.Plaintext:
		fmt.Fprintf(w, "%s accepts connections.\n", u.To)
	case r.AsksForCertificate:
		fmt.Fprintf(w, "%s has a valid certificate. If your devices log in with client certificates, %s.\n",
			u.To, invite)
	default:
		fmt.Fprintf(w, "%s has a valid certificate and accepts the TLS handshake.\n", u.To)
	}
	return nil
}

// maxCAFile is several times the size of a bundle of all public CAs.
const maxCAFile = 1 << 20

// readCertificates returns the certificates in a file as PEM, without any private key that it also holds.
func readCertificates(path string) (certificates []byte, err error) {
	file, err := boundedfile.Read(path, maxCAFile)
	if err != nil {
		return nil, err
	}
	blocks, err := credentials.ParseAuthorities(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, block := range blocks {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	if certificates == nil {
		return nil, fmt.Errorf("%s has no certificate that can be parsed", path)
	}
	return certificates, nil
}
