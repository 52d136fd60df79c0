package credentials

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"sheaf/internal/base/usertext"
)

// interval is how often Watch checks the files. It is short so that a renewed
// certificate can be tested at once. A check costs only four stat calls.
const interval = 2 * time.Second

// Suites lists the TLS 1.2 cipher suites that the server accepts. Like all TLS
// 1.3 suites, they provide forward secrecy and use AEAD ciphers, which add no
// block padding to a record.
var Suites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
	tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// Config holds the file paths and options of a TLS server.
type Config struct {
	Certificate string // Certificate is a PEM chain that starts with the server's certificate.
	PrivateKey  string // PrivateKey is a PEM file that other users must not be able to read.
	ClientCA    string // ClientCA is a PEM file. If it is empty, no client certificate is requested.
	CRL         string // CRL is an optional file of revocation lists, in PEM or DER.
	Optional    bool   // Optional also admits clients that present no certificate.

	ALPN   []string  // ALPN lists protocols by preference. If it is empty, the client's offer is ignored.
	KeyLog io.Writer // KeyLog receives the TLS secrets. See [tls.Config.KeyLogWriter].

	// Owner, if not nil, names the party that a client belongs to. A full session cache evicts
	// from the party that holds most.
	Owner func(client netip.Addr) string

	// Changed is an optional callback. Watch calls it with nil after a reload or
	// a recovery, and once with the error when the files become unusable.
	Changed func(error)
}

// Credentials provides the current configuration of a TLS server.
type Credentials struct {
	cfg      Config
	sessions sessions
	loaded   atomic.Pointer[snapshot]
	fault    atomic.Pointer[string] // fault is nil while the files are valid.

	// Only Watch uses the following fields after Open.
	seen        [numFiles]fileVersion // seen holds the versions of the loaded files.
	lastErr     string                // lastErr is the error of the previous poll.
	reportedErr string                // reportedErr is the last error that was passed to Changed.
}

// A snapshot holds the result of one successful load.
type snapshot struct {
	config *tls.Config
	until  time.Time // until is when the certificate expires.
	lists  lists
}

// Open reads the files.
func Open(cfg Config) (*Credentials, error) {
	c := &Credentials{cfg: cfg}
	if err := c.load(); err != nil {
		return nil, err
	}
	return c, nil
}

// Config returns the configuration for a new connection. The caller must not
// modify it.
func (c *Credentials) Config() *tls.Config { return c.loaded.Load().config }

// Until returns when the server's certificate expires.
func (c *Credentials) Until() time.Time { return c.loaded.Load().until }

// Fault describes the error that Watch last found in the files, or returns ""
// if they are valid.
func (c *Credentials) Fault() string {
	if p := c.fault.Load(); p != nil {
		return *p
	}
	return ""
}

// Watch reads the files again when they change, until ctx is done.
func (c *Credentials) Watch(ctx context.Context) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.poll(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// poll reloads the files if they have changed. It calls Changed with an error
// only if two polls in a row find it, because the certificate and the key
// cannot be replaced atomically.
func (c *Credentials) poll(now time.Time) {
	changed := c.changed()
	var err error
	if changed { // This stays true after a failed load, so every poll retries.
		err = c.load()
	}
	if err == nil {
		err = c.expired(now)
	}
	if err == nil {
		c.fault.Store(nil)
		c.lastErr = ""
		if changed || c.reportedErr != "" {
			c.reportedErr = ""
			c.notify(nil)
		}
		return
	}
	text := err.Error()
	c.fault.Store(&text)
	if text == c.lastErr && text != c.reportedErr {
		c.reportedErr = text
		c.notify(err)
	}
	c.lastErr = text
}

func (c *Credentials) notify(err error) {
	if c.cfg.Changed != nil {
		c.cfg.Changed(err)
	}
}

// expired returns an error if the loaded certificate has expired or a CRL is
// not current.
func (c *Credentials) expired(now time.Time) error {
	snap := c.loaded.Load()
	if now.After(snap.until) {
		return fmt.Errorf("%s expired on %s", c.cfg.Certificate, usertext.Time(snap.until.UTC()))
	}
	if by := snap.lists.outdated(now); by != "" {
		return fmt.Errorf("%s has no current revocation list from %s: its clients are refused", c.cfg.CRL, by)
	}
	return nil
}

// load reads all files. On an error nothing changes.
func (c *Credentials) load() error {
	var seen [numFiles]fileVersion
	var content [numFiles][]byte
	defer func() { clear(content[fileKey]) }()
	for i, path := range c.paths() {
		if path == "" {
			continue
		}
		var err error
		if content[i], seen[i], err = readFile(path, i == fileKey); err != nil {
			return err
		}
	}
	pair, err := ParsePair(File{Path: c.cfg.Certificate, Content: content[fileCertificate]},
		File{Path: c.cfg.PrivateKey, Content: content[fileKey]})
	if err != nil {
		return err
	}
	snap := &snapshot{until: pair.Leaf.NotAfter, config: &tls.Config{
		Certificates: []tls.Certificate{pair.Certificate},
		MinVersion:   tls.VersionTLS12,
		CipherSuites: Suites,
		NextProtos:   c.cfg.ALPN,
		KeyLogWriter: c.cfg.KeyLog,
		// Send each message from the backend as one record. Small initial records
		// would cost 22 bytes each, and help only browsers.
		DynamicRecordSizingDisabled: true,
		WrapSession: func(_ tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
			return c.sessions.add("", s)
		},
		UnwrapSession: func(id []byte, _ tls.ConnectionState) (*tls.SessionState, error) {
			return c.sessions.get(id)
		},
	}}
	if c.cfg.ClientCA != "" {
		if err := c.configureClientAuth(snap, content[fileClientCA], content[fileCRL]); err != nil {
			return err
		}
	}
	if c.cfg.Owner != nil {
		snap.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return c.configFor(snap.config, hello.Conn.RemoteAddr()), nil
		}
	}
	c.loaded.Store(snap)
	c.seen = seen
	return nil
}

// configFor returns a copy of base that charges new sessions to the client's owner.
func (c *Credentials) configFor(base *tls.Config, client net.Addr) *tls.Config {
	tcp, _ := client.(*net.TCPAddr) // A nil address converts to the zero AddrPort.
	owner := c.cfg.Owner(tcp.AddrPort().Addr().Unmap())
	cfg := base.Clone()
	cfg.WrapSession = func(_ tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
		return c.sessions.add(owner, s)
	}
	return cfg
}

// configureClientAuth makes the server request client certificates and verify
// them against the CAs and CRLs.
func (c *Credentials) configureClientAuth(snap *snapshot, ca, crl []byte) error {
	authorities, err := parseAuthorities(ca)
	if err != nil {
		return fmt.Errorf("%s: %w", c.cfg.ClientCA, err)
	}
	cfg := snap.config
	cfg.ClientCAs = x509.NewCertPool()
	for _, a := range authorities {
		cfg.ClientCAs.AddCert(a)
	}
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	if c.cfg.Optional {
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if c.cfg.CRL == "" {
		return nil
	}
	if snap.lists, err = parseLists(crl, authorities); err != nil {
		return fmt.Errorf("%s: %w", c.cfg.CRL, err)
	}
	cfg.VerifyConnection = func(state tls.ConnectionState) error { return snap.lists.verify(state, time.Now()) }
	return nil
}

// parseAuthorities parses one or more PEM certificates.
func parseAuthorities(b []byte) (all []*x509.Certificate, err error) {
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New(`no PEM block "CERTIFICATE"`)
	}
	return all, nil
}
