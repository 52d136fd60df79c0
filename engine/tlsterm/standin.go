package tlsterm

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"sheaf/engine/credentials"
	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/status"
	"sheaf/internal/base/usertext"
	"sheaf/netstack/tlsproxy"
)

// PollInterval is how often [StandIn.Poll], [StandIn.EndDetours] and [StandIn.Recheck] should be called.
const PollInterval = 2 * time.Second

// faultTime is how long the status reports that the broker's answer has kept a connection encrypted.
const faultTime = 6 * time.Hour

// maxPairs limits the keys that the hub keeps. A broker that has not been reloaded still uses an earlier key.
const maxPairs = 5

// A StandIn terminates TLS with an adopted broker's own key, or signs for a site that does,
// and connects to that broker's TLS listener. The clients could also reach the broker directly. If the StandIn cannot
// serve a client as the broker would, it therefore leaves the connection encrypted instead of failing it.
type StandIn struct {
	*handshakes
	front    *tlsproxy.Server
	outcomes outcomes
	profiles profileCache
	detours  detours
	ca       clientCA
	host     string
	// base has the settings that all certificates share, and the keys of the session tickets.
	base *tls.Config

	filesMu sync.Mutex // filesMu guards the fields below.
	files   brokercert.Files
	pair    *brokercert.Pair   // pair is nil until the files have been read.
	pairs   []*brokercert.Pair // pairs holds pair and its predecessors.
	// config presents the chain that the broker has presented last, or the chain of a pair that was
	// read since. It is nil if pair is.
	config *tls.Config
	reads  readFaults
	// renewedAt is when the certificate or the configuration last changed. The devices' failures
	// before that time no longer count.
	renewedAt time.Time
}

// NewStandIn reads the certificate and key of the server at HOST:PORT. Connections stay encrypted for as long as the
// files are unusable.
func NewStandIn(server string, files brokercert.Files, keyLog io.Writer, log *slog.Logger) *StandIn {
	s := &StandIn{files: files}
	s.host, _, _ = net.SplitHostPort(server)
	s.base = &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		CipherSuites:                credentials.Suites,
		KeyLogWriter:                keyLog,
		DynamicRecordSizingDisabled: true,
	}
	s.handshakes = newHandshakes(server, log)
	s.front = s.newFront(tlsproxy.ServerConfig{Config: s.current})
	s.Poll()
	return s
}

func (s *StandIn) current() *tls.Config {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	return s.config
}

// presented returns the certificate that the broker is expected to present. A pair must have been read.
func (s *StandIn) presented() *tls.Certificate { return &s.current().Certificates[0] }

// Leaf returns the first certificate of the chain that the hub presents, or nil.
func (s *StandIn) Leaf() *x509.Certificate {
	if cfg := s.current(); cfg != nil {
		return cfg.Certificates[0].Leaf
	}
	return nil
}

// SetFiles replaces the paths of the certificate and key. The keys from the earlier files are forgotten, and open
// connections stay open.
func (s *StandIn) SetFiles(files brokercert.Files) {
	s.filesMu.Lock()
	isNew := files != s.files
	if isNew {
		s.files = files
		s.pair = nil
		s.pairs = nil
		s.reads = readFaults{}
	}
	s.filesMu.Unlock()
	if isNew {
		s.Poll()
	}
}

// SetClientCA replaces the files of the CA that has issued the devices' certificates. files is zero if there is no CA.
func (s *StandIn) SetClientCA(files brokercert.Files) {
	if s.ca.setFiles(files) {
		s.profiles.forgetAnswers()
		s.pollClientCA()
	}
}

// Poll reads the files again. Invalid files leave the previous certificate in use.
func (s *StandIn) Poll() {
	s.pollClientCA()
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	pair, err := s.files.Read(s.pair)
	if fault := s.reads.note(err, s.pair != nil); fault != nil {
		s.log.Error("cannot read the certificate of an adopted server", "server", s.server, "err", fault)
	}
	if err == nil && pair != s.pair {
		s.use(pair)
	}
}

func (s *StandIn) pollClientCA() {
	isNew, fault := s.ca.poll()
	if fault != nil {
		s.log.Error("cannot read the client CA of an adopted server", "server", s.server, "err", fault)
	}
	if isNew {
		s.Retry()
		s.log.Info("read the client CA of an adopted server", "server", s.server)
	}
}

// EndDetours resets some of the connections whose devices could now take a cheaper way.
func (s *StandIn) EndDetours() {
	if n := s.detours.resetSome(s.lastRenewal()); n > 0 {
		s.log.Info("resetting connections to an adopted server, so that they try a cheaper way",
			"server", s.server, "connections", n)
	}
}

// use makes a pair the current one. The caller holds filesMu.
func (s *StandIn) use(pair *brokercert.Pair) {
	s.pair = pair
	s.pairs = append(s.pairs[max(0, len(s.pairs)+1-maxPairs):], pair)
	s.present(pair.Certificate)
	s.renew()
	s.profiles.shortenPause()
	s.log.Info("read the certificate of an adopted server",
		"server", s.server, "certificate_until", pair.Leaf.NotAfter, "copy", pair.IsCopy)
}

// present makes new settings for a certificate. The caller holds filesMu.
func (s *StandIn) present(certificate tls.Certificate) {
	s.config = s.base.Clone()
	s.config.Certificates = []tls.Certificate{certificate}
}

// Retry makes all devices try the cheapest way again, because the configuration has changed.
func (s *StandIn) Retry() {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	s.renew()
}

// Reconnect makes the devices of one site try the cheapest way again, and returns how many connections will be reset.
func (s *StandIn) Reconnect(site *Site) int {
	s.profiles.forget()
	return s.detours.hurry(site)
}

// renew forgets what has kept connections encrypted. The caller holds filesMu.
func (s *StandIn) renew() {
	s.renewedAt = time.Now()
	s.profiles.forget()
}

func (s *StandIn) lastRenewal() time.Time {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	return s.renewedAt
}

// checkFiles returns an error if the hub's certificate is missing or has expired.
func (s *StandIn) checkFiles() error {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	switch {
	case s.pair == nil:
		return errUnreadable
	case time.Now().After(s.pair.Leaf.NotAfter):
		return errExpired
	}
	return nil
}

// servesName reports whether a client asks for this broker. Other names may belong to other servers at the same port.
// Some clients, such as libmosquitto, send the address that they have dialled as the name.
func (s *StandIn) servesName(name string, dialled netip.Addr) bool {
	if a, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil && a.Unmap() == dialled {
		return true
	}
	leaf := s.presented().Leaf
	return name == "" || strings.EqualFold(name, s.host) ||
		strings.EqualFold(name, leaf.Subject.CommonName) || leaf.VerifyHostname(name) == nil
}

// Report adds to a status how many connections were terminated at the sites, were terminated at the hub, or stayed
// encrypted.
func (s *StandIn) Report(out *status.AdoptedServer) { s.outcomes.report(out) }

// Status returns the counters, and reports whether the certificate or the client CA was read
// from the stored copy of its files.
func (s *StandIn) Status() (_ status.TLSServer, isCopy bool) {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	out := status.TLSServer{Servers: []string{s.server}, To: s.server}
	isCopy, caFault := s.ca.status()
	if s.pair != nil {
		out.Until = s.pair.Leaf.NotAfter
		isCopy = isCopy || s.pair.IsCopy
	}
	if err := cmp.Or(s.reads.lasting, caFault, s.encryptedBecause()); err != nil {
		out.Fault = err.Error()
	}
	return s.report(out), isCopy
}

// encryptedBecause returns why connections stay encrypted although there is a certificate. The caller holds filesMu.
func (s *StandIn) encryptedBecause() error {
	switch last := s.profiles.lastObstacle(); {
	case s.pair != nil && time.Now().After(s.pair.Leaf.NotAfter):
		return fmt.Errorf("connections stay encrypted, because the hub's certificate expired on %s",
			usertext.Time(s.pair.Leaf.NotAfter.UTC()))
	case time.Since(last.at) >= faultTime:
		return nil
	case last.unknownLeaf() != nil:
		return fmt.Errorf("connections stay encrypted, because %w; %s", last.why, cureByReload)
	default:
		return fmt.Errorf("connections stay encrypted, because %w", last.why)
	}
}
