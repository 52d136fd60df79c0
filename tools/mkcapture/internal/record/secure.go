package record

import (
	"crypto/tls"
	"net/netip"
)

// mqttsPort is the standard port for MQTT over TLS.
const mqttsPort = 8883

// A security holds the TLS settings of a workload whose capture includes the TLS secrets.
type security struct {
	about        string
	lines        []string          // lines are added to the configuration of mosquitto's TLS listener.
	configure    func(*tls.Config) // configure, if set, adjusts each client's TLS configuration.
	certificates bool              // certificates is set if the clients present certificates.
	loses        int               // The link drops one in this many data packets, or none if it is 0.
}

// over returns a copy of the workload that runs over TLS with the given settings.
func (w Workload) over(s security) Workload {
	w.security = &s
	if s.about != "" {
		w.About += ", " + s.about
	}
	return w
}

// secure starts a broker with TLS, and creates the clients' TLS configurations.
func (s *stage) secure() error {
	a, err := newAuthority()
	if err != nil {
		return err
	}
	if s.Protocol == "nats" {
		s.broker, err = startSecureNATS(a)
	} else {
		s.broker, err = startMosquitto(a, s.security.lines)
	}
	if err != nil {
		return err
	}
	s.besideTLS = &tls.Config{RootCAs: a.roots(), ServerName: brokerName}
	for i := range s.Clients {
		c := s.besideTLS.Clone()
		c.KeyLogWriter = logWriter{s.vault}
		if s.security.certificates {
			cert, err := a.issue(clientName(i))
			if err != nil {
				return err
			}
			c.Certificates = []tls.Certificate{cert}
		}
		if s.security.configure != nil {
			s.security.configure(c)
		}
		s.tls = append(s.tls, c)
	}
	return nil
}

// forward relays a port of the broker's host to the real broker.
// For MQTT over TLS, it uses mqttsPort instead of the given port.
func (s *stage) forward(port uint16) (netip.AddrPort, error) {
	switch {
	case s.security == nil:
		return s.net.forward(port, s.broker.address, nil)
	case s.Protocol == "mqtt":
		port = mqttsPort
	}
	return s.net.forward(port, s.broker.secure, nil)
}

// tls12 restricts a client to TLS 1.2 with AES-128-GCM.
func tls12(c *tls.Config) {
	c.MaxVersion = tls.VersionTLS12
	c.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
}
