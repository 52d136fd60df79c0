//go:build linux

package lab

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sheaf/internal/testbed/certtest"
)

// A PKI is a CA and its ECDSA P-256 certificates, which are PEM files in the lab's directory.
type PKI struct {
	lab        *Lab
	Dir        string
	ca         *certtest.CA
	LastSerial int64 // serial number
}

// ServerName is the broker's host name. Its certificate lists this name and its IP addresses.
const ServerName = "broker.example"

// NewPKI makes an authority, and a certificate for the broker.
func (l *Lab) NewPKI() *PKI {
	l.T.Helper()
	p := &PKI{lab: l, Dir: filepath.Join(l.Dir, "pki"), LastSerial: 1}
	if err := os.Mkdir(p.Dir, 0o700); err != nil {
		l.T.Fatal(err)
	}
	p.ca = certtest.NewCA(l.T, "ca")
	certtest.WriteFile(l.T, p.Path("ca.pem"), certtest.PEM("CERTIFICATE", p.ca.Certificate.Raw))
	hosts := []string{ServerName}
	for i := range 4 { // Servers use the first addresses of the LAN.
		hosts = append(hosts, l.Broker().Host(i).String())
	}
	p.Sign("server", hosts...)
	return p
}

// IssueClient makes a certificate whose common name is that of a client.
func (p *PKI) IssueClient(name string) {
	p.lab.T.Helper()
	p.Sign(name)
}

// IssueClients issues certificates for a fan-out's subscribers and publisher. It returns their names, with the
// publisher's last.
func (p *PKI) IssueClients(subscribers int) (names []string) {
	p.lab.T.Helper()
	for i := range subscribers {
		names = append(names, "subscriber-"+p.lab.Clients().Host(i).String())
	}
	names = append(names, "publisher-"+p.lab.Broker().Host(1).String())
	for _, name := range names {
		p.IssueClient(name)
	}
	return names
}

// Sign writes NAME.pem and NAME.key. With hosts, the certificate is a server's.
func (p *PKI) Sign(name string, hosts ...string) {
	t := p.lab.T
	t.Helper()
	p.LastSerial++
	certificate, _ := certtest.Write(t, p.Dir, name, p.ca.Issue(t, certtest.Leaf{
		Name:   name,
		Hosts:  hosts,
		Serial: p.LastSerial,
	}))
	if err := os.Rename(certificate, p.Path(name+".pem")); err != nil {
		t.Fatal(err)
	}
}

// Path returns the path of a file.
func (p *PKI) Path(name string) string { return filepath.Join(p.Dir, name) }

// Credentials returns what clients with certificates of their own need.
func (p *PKI) Credentials() *Credentials {
	return &Credentials{Authority: p.Path("ca.pem"), Certificates: p.Dir}
}

// Credentials configures TLS for a role's clients. A nil pointer disables TLS.
type Credentials struct {
	Authority    string // Authority is the path of the CA certificate.
	Certificates string // Certificates is an optional directory with each client's NAME.pem and NAME.key.
	KeyLog       string // KeyLog is the optional path of a key log to append to.
	Max          uint16 // Max is the highest TLS version, or 0 for the newest.
}

// Config returns the TLS configuration of the named client.
func (c *Credentials) Config(name string) (*tls.Config, error) {
	if c == nil {
		return nil, nil
	}
	authority, err := os.ReadFile(c.Authority)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: ServerName, MaxVersion: c.Max}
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
		if config.KeyLogWriter, err = openKeyLog(c.KeyLog); err != nil {
			return nil, err
		}
	}
	return config, nil
}

// keyLogs are the key logs that this process appends to, by path: one file for all its clients.
var keyLogs sync.Map

// openKeyLog opens a key log.
func openKeyLog(path string) (*os.File, error) {
	open, _ := keyLogs.LoadOrStore(path, sync.OnceValues(func() (*os.File, error) {
		return os.OpenFile(path, os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o600)
	}))
	return open.(func() (*os.File, error))()
}

// Revoke writes a CRL with the given serial numbers to NAME.pem.
func (p *PKI) Revoke(name string, serials ...int64) {
	p.lab.T.Helper()
	list := p.ca.Revoke(p.lab.T, time.Now().Add(time.Hour), serials...)
	certtest.WriteFile(p.lab.T, p.Path(name+".pem"), certtest.PEM("X509 CRL", list))
}

// ClientFlags returns the options of a client with a certificate.
func (p *PKI) ClientFlags(name string) []string {
	return []string{"-cert", p.Path(name + ".pem"), "-key", p.Path(name + ".key")}
}

// MosquittoListener returns the lines of mosquitto's configuration that have it listen for TLS.
func (p *PKI) MosquittoListener(at netip.AddrPort) []string {
	return []string{
		fmt.Sprintf("listener %d %s", at.Port(), at.Addr()),
		"cafile " + p.Path("ca.pem"), "certfile " + p.Path("server.pem"), "keyfile " + p.Path("server.key"),
	}
}
