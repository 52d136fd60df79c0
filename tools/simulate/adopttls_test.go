//go:build linux

package simulate

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"

	"sheaf/internal/testbed/certtest"
)

// This file has the TLS of an adopted broker and of its devices, where a case gives them peculiarities.

// A firmware is a peculiarity of a device's TLS.
type firmware string

const (
	// These devices work on every way.
	ordinary        firmware = ""
	resumes         firmware = "resumes sessions"
	knowsOnlyTLS12  firmware = "knows only TLS 1.2"
	pinsCertificate firmware = "pins the broker's certificate"
	computesSlowly  firmware = "needs seconds to check a certificate"
	closesLikeJava  firmware = "gives up with two padded alerts"
	failsOnTickets  firmware = "cannot read a ticket of TLS 1.3" // Its broker sends none.

	// The ClientHello of these devices can keep a gateway from answering. The first two check no certificate.
	sendsNoName    firmware = "sends no server name"
	sendsOtherName firmware = "sends another server name"
	knowsOnlyCBC   firmware = "knows only a CBC suite"

	// These devices work only with the broker's own TLS library.
	failsHandshake        firmware = "rejects a gateway's handshake"
	breaksAtLogin         firmware = "cannot read a gateway's records"
	rejectsAfterHandshake firmware = "rejects a gateway right after the handshake"
)

// slowCheck is the time that computesSlowly takes.
const slowCheck = 7 * sec

var errFirmware = errors.New("the firmware has broken off")

// sendPaddedAlerts sends two records that are as long as the alerts of Java, which pads each record of TLS 1.3. crypto/tls
// cannot pad, so the records cannot be decrypted. They end the connection as the real alerts would.
func sendPaddedAlerts(c *mqttConn) {
	const applicationData, length = 23, 2 + 1 + 16 + 16
	for range 2 {
		_, _ = c.tcpConn.Write(append([]byte{applicationData, 3, 3, 0, length}, make([]byte, length)...))
	}
}

// A helloTap notes the random number of the ClientHello with which a connection begins. It shows whether the broker
// has got a device's own handshake, or that of a gateway.
type helloTap struct {
	net.Conn
	opening []byte // opening is owned.
	onHello func(helloRandom)
}

type helloRandom [32]byte

// follow takes the client's next bytes, which are borrowed.
func (h *helloTap) follow(b []byte) {
	const start, end = 11, 11 + len(helloRandom{}) // The headers of the record and the message come first, and a version.
	if len(h.opening) >= end {
		return
	}
	h.opening = append(h.opening, b...)
	if len(h.opening) >= end {
		h.onHello(helloRandom(h.opening[start:end]))
	}
}

type clientTap struct{ helloTap }

func (c *clientTap) Write(b []byte) (int, error) {
	c.follow(b)
	return c.Conn.Write(b)
}

type serverTap struct{ helloTap }

func (s *serverTap) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.follow(b[:n])
	return n, err
}

// A renewableCertificate is the broker's certificate before and after a renewal, which also changes the key.
type renewableCertificate struct {
	first, renewed tls.Certificate
	// renewedAt is when the broker has begun to present the second, or zero. The trial's mutex guards it.
	renewedAt time.Duration
}

// setUpTLS gives the broker the certificates and the habits of a case whose ways are judged.
func (t *adoptionTrial) setUpTLS() {
	ca, nextYear := certtest.NewCA(t.test, "CA"), time.Now().AddDate(1, 0, 0)
	issue := func(name string, until time.Time) tls.Certificate {
		return ca.Issue(t.test, certtest.Leaf{Name: name, Hosts: []string{name}, Until: until})
	}
	expiry := nextYear
	if i := slices.IndexFunc(t.Faults, func(f incident) bool { return f.Kind == certificateExpires }); i >= 0 {
		expiry = time.Now().Add(t.Faults[i].At)
	}
	t.leaves = renewableCertificate{first: issue(brokerName, expiry), renewed: issue(brokerName, nextYear)}
	certtest.Write(t.test, t.w.dir, "broker", t.leaves.first)
	fallback, client, server := issue("default.example", nextYear), t.certificate.client, t.certificate.server

	// In TLS 1.2, a client must also list the curve of the certificate (RFC 8422 section 5.3).
	client.RootCAs, client.CurvePreferences = ca.Pool(), []tls.CurveID{tls.X25519, tls.CurveP256}
	server.Certificates, server.SessionTicketsDisabled = nil, t.Broker.SendsNoTickets
	if t.Broker.StopsAtTLS12 {
		server.MaxVersion = tls.VersionTLS12
	}
	server.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if t.Broker.HasDefaultCertificate && hello.ServerName != brokerName {
			return &fallback, nil
		}
		return t.presentedAt(t.w.now()), nil
	}
}

// presentedAt returns the certificate that the broker has had at a time.
func (t *adoptionTrial) presentedAt(at time.Duration) *tls.Certificate {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.leaves.renewedAt != 0 && at >= t.leaves.renewedAt {
		return &t.leaves.renewed
	}
	return &t.leaves.first
}

func (t *adoptionTrial) renewAtBroker() { t.locked(func() { t.leaves.renewedAt = t.w.now() }) }
func (t *adoptionTrial) renewAtHub()    { certtest.Write(t.test, t.w.dir, "broker", t.leaves.renewed) }

// secure begins the broker's TLS on a connection.
func (b *adoptedBroker) secure(c *acceptedConn) *tls.Conn {
	t := b.trial
	tap := &serverTap{helloTap{Conn: c.mqttConn, onHello: func(random helloRandom) {
		t.locked(func() { c.hello, t.hellos[random] = random, true })
	}}}
	return tls.Server(tap, t.certificate.server)
}

// secure begins the device's TLS on the connection of an attempt.
func (d *adoptedDevice) secure(c *mqttConn, a *deviceAttempt) *tls.Conn {
	t := d.trial
	tap := &clientTap{helloTap{Conn: c, onHello: func(random helloRandom) { t.locked(func() { a.hello = random }) }}}
	if !t.judgesWays() {
		return tls.Client(tap, t.certificate.client)
	}
	cfg := t.certificate.client.Clone()
	if t.isDuring(deviceClocksAreWrong) {
		cfg.Time = func() time.Time { return time.Unix(0, 0) }
	}
	if d.Defect == distrustsBroker {
		cfg.RootCAs = x509.NewCertPool()
	}
	if d.Protocol != "" {
		cfg.NextProtos = []string{d.Protocol}
	}
	cfg.VerifyConnection = func(state tls.ConnectionState) error { return d.verify(a, &state) }
	switch d.Firmware {
	case resumes:
		cfg.ClientSessionCache = d.sessionCache
	case failsOnTickets:
		cfg.ClientSessionCache = ticketAlarm(func() { a.hasTicket = true })
	case knowsOnlyTLS12:
		cfg.MaxVersion = tls.VersionTLS12
	case knowsOnlyCBC:
		cfg.MaxVersion, cfg.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	case sendsNoName:
		cfg.ServerName, cfg.InsecureSkipVerify = "", true
	case sendsOtherName:
		cfg.ServerName, cfg.InsecureSkipVerify = "other.example", true
	}
	return tls.Client(tap, cfg)
}

// verify is the firmware's own check of the server's first flight.
func (d *adoptedDevice) verify(a *deviceAttempt, state *tls.ConnectionState) error {
	a.version = state.Version
	switch t := d.trial; d.Firmware {
	case computesSlowly:
		time.Sleep(slowCheck)
	case pinsCertificate:
		leaf := state.PeerCertificates[0]
		if !leaf.Equal(t.presentedAt(a.began).Leaf) && !leaf.Equal(t.presentedAt(d.w.now()).Leaf) {
			d.w.find(wrongIdentity, "attempt %d gets a certificate that the broker does not present", a.serial)
		}
	case failsHandshake:
		if !t.hasReachedBroker(a) {
			return errFirmware
		}
	}
	return nil
}

// checkFirstRecords returns errFirmware if the device cannot read what has come up to the CONNACK.
func (d *adoptedDevice) checkFirstRecords(a *deviceAttempt) error {
	hasNewTicket := a.hasTicket && a.version == tls.VersionTLS13
	if hasNewTicket || d.Firmware == breaksAtLogin && !d.trial.hasReachedBroker(a) {
		return errFirmware
	}
	return nil
}

// hasReachedBroker reports whether the broker has got an attempt's own ClientHello.
func (t *adoptionTrial) hasReachedBroker(a *deviceAttempt) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hellos[a.hello]
}

// A ticketAlarm is a session cache that keeps nothing, and is called for each ticket.
type ticketAlarm func()

func (ticketAlarm) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

func (alarm ticketAlarm) Put(_ string, session *tls.ClientSessionState) {
	if session != nil {
		alarm()
	}
}
