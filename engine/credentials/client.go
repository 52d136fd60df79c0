package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// ClientConfig describes how to verify a TLS server and how to authenticate to it.
type ClientConfig struct {
	ServerName string // ServerName is sent with SNI, and the server's certificate must match it.
	ALPN       []string
	CA         string // CA is a PEM file. If it is empty, the system's authorities are trusted.

	// Certificate and PrivateKey are optional PEM files that all connections use.
	Certificate, PrivateKey string
	// Identities replaces them with a directory that holds NAME.crt and NAME.key for each device.
	Identities string
}

// ErrIdentity reports that there is no usable certificate for a device's identity.
var ErrIdentity = errors.New("no client certificate for the device")

// A Client provides the TLS settings for connections to one server, and follows changes to its
// files. It is safe for concurrent use. Sessions are never resumed, because a session carries the
// identity of the connection that created it.
type Client struct {
	cfg        ClientConfig
	identities identityDir

	mu    sync.Mutex
	files clientFiles
	seen  [3]fileVersion // These are the versions of the CA, certificate and key that are in files.
}

// clientFiles holds the parsed files of a Client. A field is nil if its file is not configured.
type clientFiles struct {
	roots *x509.CertPool
	pair  *tls.Certificate
}

// OpenClient reads the files.
func OpenClient(cfg ClientConfig) (*Client, error) {
	if cfg.Identities != "" {
		if info, err := os.Stat(cfg.Identities); err != nil {
			return nil, fmt.Errorf("identities: %w", err)
		} else if !info.IsDir() {
			return nil, fmt.Errorf("identities: %s is not a directory", cfg.Identities)
		}
	}
	c := &Client{cfg: cfg, identities: identityDir{path: cfg.Identities}}
	if err := c.load(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Client) versions() [3]fileVersion {
	return [...]fileVersion{statVersion(c.cfg.CA), statVersion(c.cfg.Certificate), statVersion(c.cfg.PrivateKey)}
}

// load reads all files. After an error, nothing has changed.
func (c *Client) load() (err error) {
	var files clientFiles
	seen := c.versions()
	if c.cfg.CA != "" {
		if files.roots, err = loadPool(c.cfg.CA); err != nil {
			return fmt.Errorf("ca: %w", err)
		}
	}
	if c.cfg.Certificate != "" {
		if files.pair, err = loadPair(c.cfg.Certificate, c.cfg.PrivateKey); err != nil {
			return err
		}
	}
	c.files = files
	c.seen = seen
	return nil
}

// current returns the newest valid files, and an error if newer ones are invalid.
func (c *Client) current() (_ clientFiles, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.versions() != c.seen {
		err = c.load()
	}
	return c.files, err
}

// Check returns when the fixed certificate expires, or the zero time if there is none. An error
// means that changed files are invalid and that the previous ones stay in use.
func (c *Client) Check() (until time.Time, err error) {
	files, err := c.current()
	if files.pair != nil {
		until = files.pair.Leaf.NotAfter
	}
	return until, err
}

// A Device is a client on whose behalf the gateway connects to a server.
type Device struct {
	Name        string            // Name is the first common name in its certificate.
	Certificate *x509.Certificate // Certificate may be nil. Only the name then selects an identity.
}

// Config is like [Client.ConfigFor], for a device of which only the name is known.
func (c *Client) Config(device string) (*tls.Config, error) { return c.ConfigFor(Device{Name: device}) }

// ConfigFor returns new settings for a connection on behalf of a device, whose identity the caller
// has verified. The error matches [ErrIdentity].
func (c *Client) ConfigFor(device Device) (*tls.Config, error) {
	files, _ := c.current() // Check reports the error.
	if c.cfg.Identities != "" {
		var err error
		if files.pair, err = c.identities.load(device); err != nil {
			return nil, fmt.Errorf("%w %.*q: %w", ErrIdentity, maxIdentity, device.Name, err)
		}
	}
	cfg := &tls.Config{
		ServerName: c.cfg.ServerName, NextProtos: c.cfg.ALPN, RootCAs: files.roots,
		MinVersion: tls.VersionTLS12, DynamicRecordSizingDisabled: true,
	}
	if files.pair != nil {
		// With Certificates, crypto/tls would silently send none unless the server lists its issuer.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return files.pair, nil
		}
	}
	return cfg, nil
}

func loadPair(certificatePath, keyPath string) (*tls.Certificate, error) {
	certificate, _, err := readFile(certificatePath, false)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	key, _, err := readFile(keyPath, true)
	if err != nil {
		return nil, fmt.Errorf("private_key: %w", err)
	}
	defer clear(key)
	pair, err := ParsePair(File{Path: certificatePath, Content: certificate},
		File{Path: keyPath, Content: key})
	if err != nil {
		return nil, err
	}
	return &pair.Certificate, nil
}

func loadPool(path string) (*x509.CertPool, error) {
	text, _, err := readFile(path, false)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no valid certificate in PEM format", path)
	}
	return pool, nil
}
