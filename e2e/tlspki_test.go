package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"sheaf/netstack/certtest"
)

// A pki is a CA and its ECDSA P-256 certificates, which are PEM files in the lab's directory.
type pki struct {
	lab  *lab
	dir  string
	ca   *certtest.CA
	last int64 // serial number
}

// serverName is the broker's host name. Its certificate lists this name and its IP addresses.
const serverName = "broker.example"

// newPKI makes an authority, and a certificate for the broker.
func (l *lab) newPKI() *pki {
	l.t.Helper()
	p := &pki{lab: l, dir: filepath.Join(l.dir, "pki"), last: 1}
	if err := os.Mkdir(p.dir, 0o700); err != nil {
		l.t.Fatal(err)
	}
	p.ca = certtest.NewCA(l.t, "ca")
	certtest.WriteFile(l.t, p.path("ca.pem"), certtest.PEM("CERTIFICATE", p.ca.Certificate.Raw))
	hosts := []string{serverName}
	for i := range 4 { // Servers use the first addresses of the LAN.
		hosts = append(hosts, addressAfter(l.broker().host4, i).String())
	}
	p.sign("server", hosts...)
	return p
}

// client makes a certificate whose common name is that of a client.
func (p *pki) client(name string) {
	p.lab.t.Helper()
	p.sign(name)
}

// fleet issues certificates for a fan-out's subscribers and publisher. It returns their names, with the
// publisher's last.
func (p *pki) fleet(subscribers int) (names []string) {
	p.lab.t.Helper()
	for i := range subscribers {
		names = append(names, "subscriber-"+addressAfter(p.lab.clients().host4, i).String())
	}
	names = append(names, "publisher-"+addressAfter(p.lab.broker().host4, 1).String())
	for _, name := range names {
		p.client(name)
	}
	return names
}

// sign writes NAME.pem and NAME.key. With hosts, the certificate is a server's.
func (p *pki) sign(name string, hosts ...string) {
	t := p.lab.t
	t.Helper()
	p.last++
	certificate, _ := certtest.Write(t, p.dir, name, p.ca.Issue(t, certtest.Leaf{Name: name, Hosts: hosts, Serial: p.last}))
	if err := os.Rename(certificate, p.path(name+".pem")); err != nil {
		t.Fatal(err)
	}
}

// path returns the path of a file.
func (p *pki) path(name string) string { return filepath.Join(p.dir, name) }

// credentials returns what clients with certificates of their own need.
func (p *pki) credentials() *credentials {
	return &credentials{Authority: p.path("ca.pem"), Certificates: p.dir}
}

// credentials configures TLS for a helper's clients. A nil pointer disables TLS.
type credentials struct {
	Authority    string // Authority is the path of the CA certificate.
	Certificates string // Certificates is an optional directory with each client's NAME.pem and NAME.key.
	KeyLog       string // KeyLog is the optional path of a key log to append to.
	Max          uint16 // Max is the highest TLS version, or 0 for the newest.
}

// config returns the TLS configuration of the named client.
func (c *credentials) config(name string) (*tls.Config, error) {
	if c == nil {
		return nil, nil
	}
	authority, err := os.ReadFile(c.Authority)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: serverName, MaxVersion: c.Max}
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s: no certificate", c.Authority)
	}
	if c.Certificates != "" {
		base := filepath.Join(c.Certificates, name)
		own, err := tls.LoadX509KeyPair(base+".pem", base+".key")
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{own}
	}
	if c.KeyLog != "" {
		if config.KeyLogWriter, err = appending(c.KeyLog); err != nil {
			return nil, err
		}
	}
	return config, nil
}

// logs are the key logs that this process appends to, by path: one file for all its clients.
var logs sync.Map

// appending opens a key log.
func appending(path string) (*os.File, error) {
	open, _ := logs.LoadOrStore(path, sync.OnceValues(func() (*os.File, error) {
		return os.OpenFile(path, os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o600)
	}))
	return open.(func() (*os.File, error))()
}
