package tlsterm

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/engine/credentials"
	"sheaf/engine/status"
	"sheaf/internal/base/brokercert"
	"sheaf/netstack"
)

// PollInterval is how often [StandIn.Poll] should be called.
const PollInterval = 2 * time.Second

// maxEarlierKeys limits the replaced keys that a broker may still use, because it has not been reloaded.
const maxEarlierKeys = 4

var errAsksForCertificate = errors.New("the broker asks for client certificates")

// A StandIn terminates TLS with an adopted broker's own certificate, and connects to that broker's TLS
// listener. Its clients could reach the broker without it. Whenever it cannot serve one as the broker
// would, it therefore leaves the connection encrypted instead of failing.
type StandIn struct {
	*handshakes
	host  string
	Files brokercert.Files
	// base has the settings that all certificates share, and the keys of the session tickets.
	base *tls.Config

	filesMu sync.Mutex // filesMu guards the fields below.
	pair    *brokercert.Pair
	config  *tls.Config // config is nil until a pair has been read.
	earlier [][]byte    // earlier holds the public keys of replaced certificates.
	// fault is why the files could not be read twice in a row, and lastErr the result of the last attempt.
	fault, lastErr error
	// generation ends all exemptions when it changes.
	generation int
	// refusal is why the broker last made a site's connections exempt, at refusedAt.
	refusal   error
	refusedAt time.Time
}

// NewStandIn reads the files for a HOST:PORT. If they are unusable, nothing is decrypted until that changes.
func NewStandIn(server string, files brokercert.Files, keyLog io.Writer, log *slog.Logger) *StandIn {
	s := &StandIn{Files: files}
	s.host, _, _ = net.SplitHostPort(server)
	s.base = &tls.Config{MinVersion: tls.VersionTLS12, CipherSuites: credentials.Suites, KeyLogWriter: keyLog, DynamicRecordSizingDisabled: true}
	s.handshakes = newHandshakes(server, netstack.TLSFrontConfig{Config: s.current}, log)
	s.Poll()
	return s
}

func (s *StandIn) current() *tls.Config {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	return s.config
}

// Poll reads the files again. Invalid ones leave the previous certificate in use.
func (s *StandIn) Poll() {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	pair, err := s.Files.Read(s.pair)
	// A renewal cannot replace both files at once, so one failure proves nothing.
	isLasting := err != nil && (s.lastErr != nil || s.pair == nil)
	if isLasting && s.fault == nil {
		s.log.Error("cannot read the certificate of an adopted server", "server", s.server, "err", err)
	}
	s.fault, s.lastErr = nil, err
	if isLasting {
		s.fault = err
	}
	if err == nil && pair != s.pair {
		s.use(pair)
	}
}

// use makes a pair the current one. The caller holds filesMu.
func (s *StandIn) use(pair *brokercert.Pair) {
	if s.pair != nil {
		s.earlier = append(s.earlier[max(0, len(s.earlier)+1-maxEarlierKeys):], s.pair.Leaf.RawSubjectPublicKeyInfo)
	}
	s.pair, s.config = pair, s.base.Clone()
	s.config.Certificates = []tls.Certificate{pair.Certificate}
	s.config.WrapSession, s.config.UnwrapSession = s.base.EncryptTicket, s.base.DecryptTicket
	s.generation, s.refusal = s.generation+1, nil
	s.log.Info("read the certificate of an adopted server", "server", s.server, "certificate_until", pair.Leaf.NotAfter, "copy", pair.IsCopy)
}

// Retry ends all exemptions.
func (s *StandIn) Retry() {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	s.generation, s.refusal = s.generation+1, nil
}

// Prepare makes an interception decrypt a client's connection if it can. The exemptions are those of the client's site.
func (s *StandIn) Prepare(i *netstack.Interception, client netip.Addr, exempt *Exemptions) {
	s.filesMu.Lock()
	pair, generation := s.pair, s.generation
	s.filesMu.Unlock()
	if pair == nil || time.Now().After(pair.Leaf.NotAfter) || exempt.has(client, generation) {
		return
	}
	i.Front = s.front
	i.ToServer = func(hello *tls.ClientHelloInfo) *tls.Config { return s.toServer(hello, pair) }
	i.ClientDone = func(err error) { exempt.count(client, generation, err) }
	i.ServerFailed = func(err error) {
		s.warn.Do(func() { s.log.Warn("TLS handshake with an adopted server failed", "server", s.server, "err", err) })
		if !errors.Is(err, errAsksForCertificate) && !errors.Is(err, errOtherCertificate) {
			exempt.count(client, generation, err)
			return
		}
		s.filesMu.Lock()
		defer s.filesMu.Unlock()
		s.refusal, s.refusedAt = err, time.Now()
		exempt.addSite(s.generation)
	}
}

// toServer returns the settings with which the gateway repeats a client's request to the broker, or nil if it
// cannot answer that client itself.
func (s *StandIn) toServer(hello *tls.ClientHelloInfo, pair *brokercert.Pair) *tls.Config {
	if !s.servesName(hello.ServerName, pair) || !canAnswer(*hello, &pair.Certificate) {
		return nil
	}
	cfg := &tls.Config{
		ServerName: hello.ServerName, NextProtos: slices.Clone(hello.SupportedProtos), DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12,
		InsecureSkipVerify: true, VerifyConnection: s.verifyBroker,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, errAsksForCertificate },
	}
	if slices.Contains(hello.SupportedVersions, tls.VersionTLS13) { // A broker that insists on it must still refuse other clients.
		cfg.MaxVersion = tls.VersionTLS13
	}
	return cfg
}

// servesName reports whether a client asks for this broker. Other names may belong to other servers at the same port.
func (s *StandIn) servesName(name string, pair *brokercert.Pair) bool {
	return name == "" || strings.EqualFold(name, s.host) || strings.EqualFold(name, pair.Leaf.Subject.CommonName) || pair.Leaf.VerifyHostname(name) == nil
}

// These are what crypto/tls supports in TLS 1.3, for which [tls.ClientHelloInfo.SupportsCertificate] checks neither.
var (
	suites13 = []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256}
	curves   = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
)

// canAnswer reports whether the gateway shares a version, a cipher suite and a signature scheme with a client.
func canAnswer(hello tls.ClientHelloInfo, certificate *tls.Certificate) bool {
	hello.ServerName = ""
	if hello.SupportsCertificate(certificate) != nil {
		return false
	}
	return !slices.Contains(hello.SupportedVersions, tls.VersionTLS13) || intersect(hello.CipherSuites, suites13) && intersect(hello.SupportedCurves, curves)
}

func intersect[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(v T) bool { return slices.Contains(b, v) })
}

// Status returns the counters, and whether the certificate comes from the copy.
func (s *StandIn) Status() (_ status.TLSServer, isCopy bool) {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	out := status.TLSServer{Servers: []string{s.server}, To: s.server}
	if s.pair != nil {
		out.Until, isCopy = s.pair.Leaf.NotAfter, s.pair.IsCopy
	}
	if err := cmp.Or(s.fault, s.encryptedBecause()); err != nil {
		out.Fault = err.Error()
	}
	return s.report(out), isCopy
}

// encryptedBecause returns why connections stay encrypted although there is a certificate. The caller holds filesMu.
func (s *StandIn) encryptedBecause() error {
	switch {
	case s.pair != nil && time.Now().After(s.pair.Leaf.NotAfter):
		return fmt.Errorf("connections stay encrypted, because the hub's certificate expired on %s", s.pair.Leaf.NotAfter.UTC().Format(time.DateTime))
	case s.refusal != nil && time.Since(s.refusedAt) < exemptionTime:
		return fmt.Errorf("connections stay encrypted, because %w", s.refusal)
	}
	return nil
}
