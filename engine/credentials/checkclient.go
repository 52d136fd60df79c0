package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// CheckClient returns why the server would now refuse a client that has proved a chain of certificates, or nil.
// The chain is in DER, and is empty if the client has presented none.
func (c *Credentials) CheckClient(chain [][]byte) error {
	cfg := c.Config()
	switch {
	case cfg.ClientCAs == nil, len(chain) == 0 && c.cfg.Optional:
		return nil
	case len(chain) == 0:
		return errors.New("the client has presented no certificate")
	}

	var state tls.ConnectionState
	options := x509.VerifyOptions{
		Roots: cfg.ClientCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for i, der := range chain {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		state.PeerCertificates = append(state.PeerCertificates, certificate)
		if i > 0 {
			options.Intermediates.AddCert(certificate)
		}
	}

	var err error
	state.VerifiedChains, err = state.PeerCertificates[0].Verify(options)
	if err != nil || cfg.VerifyConnection == nil {
		return err
	}
	return cfg.VerifyConnection(state)
}
