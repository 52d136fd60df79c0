// Package forecast predicts the monthly bytes of one site or of a fleet, without and with sheaf.
//
//	messages or packets -> Rule -> spool -> one replay for each site -> Fleet
//
// Sites share neither packets nor compression state, so each needs a replay of its own. To bound the
// memory, the traffic is first grouped by site in a spool, and the sites are then replayed in turn.
// A capture of a single link needs the spool only for [Fleet.Repeat]. A Capture also finds each [Broker] to adopt, and
// leaves out the [LocalTraffic].
//
// # From a recording to a month
//
// A month repeats the recording. A file begins and ends with a record, so ten periodic messages span only nine periods,
// and one usual gap is added. If a capture has few hosts, each that is periodic counts by its own period (period.go).
// The tunnel's keepalives and heartbeats are those of the repeated traffic, even if none falls within the recording.
//
// # The range for TLS
//
// The ends of the range assume the following:
//
//   - Topics and bodies shrink to 1/32 of their size at the low end, as in a typical recorded feed. At the high end,
//     they do not compress at all. Session keys replace both guesses by the real bytes.
//   - Keepalives stay off the link. At the high end they cross it, unless the records are decrypted or fit MQTT.
//   - The signature of each full handshake has 64 bytes, as with Ed25519, or 512 bytes, as with RSA-4096.
//   - Unless the user gives a keepalive, the NAT needs one every 100 s, or every 25 s.
//
// The low end also allows 10 % for the error of the model. The capture may have TLS 1.2 or 1.3, resumed sessions,
// client certificates, and connections that began before it. The range has these limits:
//
//   - It assumes a keepalive of about a minute, and that the site can terminate each device's TLS. Replay
//     gives no range for the broker of a known cloud provider.
//   - Pings count as messages if they are padded by TLS 1.3, or if a connection with a CBC cipher began before the
//     capture. The low end is then too high.
//   - Traffic that belongs to no adopted broker, such as DNS or HTTPS, counts in full.
//
// # Limits
//
//   - Every site is taken to be connected for the whole recording.
//   - The compression starts without history, so a short recording overstates the bytes with sheaf.
//   - If hosts have different periods, the bytes with sheaf are scaled by the same factor as those without it.
//   - A server is judged by the packets up to a few MB ahead. What a long capture shows
//     later changes no earlier packet.
//   - A site accepts an adopted broker's client without TLS only after the hub has connected to the broker, which costs
//     two packets for each connection.
package forecast

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"sheaf/tools/replay"
	"sheaf/tunnel"
)

const (
	month = 30 * 24 * time.Hour
	// maxLength bounds a recording, because every site's idle time is simulated too.
	maxLength = 366 * 24 * time.Hour
	// natTestBytes is what a site spends in a month on testing how long its NAT keeps a UDP mapping. Every
	// half hour it sends three echo requests of 35 bytes, and the last one gets no reply.
	natTestBytes = 5 * 35 * uint64(month/(30*time.Minute))
	// modelError is the share by which the model of split mode may exceed a live link. It lowers the low end of a
	// range. The high end needs no margin, because it takes the worst case of each unknown.
	modelError = 0.1
)

// Config describes the sites and their gateways.
type Config struct {
	// Replay configures each site's link. If it has Split, the first of those windows applies.
	Replay replay.Config
	// KeepsPackets makes a capture of a single link spool its packets too, which [Fleet.Repeat] needs.
	KeepsPackets bool
	// AdoptsBrokers makes the sites adopt a capture's brokers, on any port. Other traffic then passes beside the tunnel,
	// unless most of the saving would need a route. Without adoption, all traffic is routed through the tunnel.
	AdoptsBrokers bool
	// Protocols lists the bindings that the Registry of Replay has, as NAME@PORT.
	Protocols []string
	// Rule assigns the traffic to sites.
	Rule Rule
	// ClientKeepalive is the MQTT keepalive of a log's clients, or 0 for none.
	ClientKeepalive time.Duration
	// MaxPackets, unless it is zero, abandons the forecast for a capture with more packets.
	MaxPackets int
	// Pause, if set, is called by Finish. It returns the length of the longest gap if that gap is not usual, or else 0.
	Pause func() time.Duration
	// IsLive is set if the length of a capture includes the silences before its first packet and after its last.
	IsLive bool
	// SampleSilence simulates only the start of each long silence in a log, and calculates the rest from a sample.
	SampleSilence bool
	// Progress, if set, is called while Finish works.
	Progress Progress
}

// A Progress receives the part of a forecast that is done, in any unit.
type Progress func(done, total uint64)

// report calls Progress if it is set.
func (c *Config) report(done, total uint64) {
	if c.Progress != nil {
		c.Progress(done, total)
	}
}

// unusualPause returns the result of Pause, or 0 if that is not set.
func (c *Config) unusualPause() time.Duration {
	if c.Pause == nil {
		return 0
	}
	return c.Pause()
}

// Usage counts the IP bytes on a link in both directions.
type Usage struct {
	Without uint64 `json:"bytes_without"`
	With    uint64 `json:"bytes_with"`
	// WithCertificate is the usage if the broker is adopted with its certificate, so that the site terminates TLS.
	// It is zero unless a capture has a broker with TLS.
	WithCertificate replay.Range `json:"with_certificate,omitzero"`
}

// A Site is the usage of one link in 30 days.
type Site struct {
	Name string `json:"name"`
	// Records counts the site's messages in a log, or its packets in a capture.
	Records uint64 `json:"records"`
	Usage
}

// A Fleet is the usage of all sites in 30 days.
type Fleet struct {
	Usage
	// Sites has at least one entry. The site with the most bytes with sheaf comes first.
	Sites []Site `json:"sites"`
	// Unassigned counts the messages or packets that were left out because the Rule found no site in them.
	Unassigned uint64 `json:"unassigned"`
	// IsSplit is set if some of the traffic would use split mode.
	IsSplit bool `json:"-"`
	// AssumesLogin is set if a connection in split mode began before the capture, and was given a made-up login.
	AssumesLogin bool `json:"-"`
	// AssumesWaiting is set if a client in split mode was taken to wait for each acknowledgement.
	AssumesWaiting bool `json:"-"`
	// Interval is the time that the month has between two repetitions of the recording.
	Interval time.Duration `json:"-"`

	basis basis
}

// Median returns the site in the middle of Sites. Of two, it returns the more expensive one.
func (f *Fleet) Median() Site { return f.Sites[(len(f.Sites)-1)/2] }

// toMonth scales the usage of a site from the given period to a month.
func (c *Config) toMonth(u Usage, period time.Duration) Usage {
	scale := float64(month) / float64(period)
	var fixed uint64
	if link := c.Replay.Link; link != nil && link.Carrier == tunnel.QUIC && link.Keepalive > 0 {
		fixed = natTestBytes
	}

	u.Without = uint64(float64(u.Without) * scale)
	u.With = uint64(float64(u.With)*scale) + fixed
	if r := &u.WithCertificate; r.High > 0 {
		r.Low = uint64(float64(r.Low)*scale*(1-modelError)) + fixed
		r.High = uint64(float64(r.High)*scale) + fixed
	}
	return u
}

// newFleet sums the months of sites.
func newFleet(sites []Site) *Fleet {
	f := &Fleet{Sites: sites}
	hasTLS := slices.ContainsFunc(sites, func(s Site) bool { return s.WithCertificate.High > 0 })
	for i := range sites {
		s := &sites[i]
		if hasTLS && s.WithCertificate.High == 0 {
			s.WithCertificate = replay.Range{Low: uint64(float64(s.With) * (1 - modelError)), High: s.With}
		}
		f.Without += s.Without
		f.With += s.With
		f.WithCertificate.Low += s.WithCertificate.Low
		f.WithCertificate.High += s.WithCertificate.High
	}
	slices.SortFunc(sites, func(a, b Site) int {
		return cmp.Or(cmp.Compare(b.With, a.With), cmp.Compare(a.Name, b.Name))
	})
	return f
}

// measureFleet measures the months of a spool's sites, one after another.
func measureFleet(s *spool, measure func(site string) (Usage, error)) (*Fleet, error) {
	if len(s.sites) == 0 {
		return nil, errors.New("no traffic belongs to a site")
	}
	sites := make([]Site, 0, len(s.sites))
	for name, q := range s.sites {
		usage, err := measure(name)
		if err != nil {
			return nil, err
		}
		sites = append(sites, Site{name, q.records, usage})
	}
	return newFleet(sites), nil
}

// checkLength returns an error if a recording cannot be scaled to a month.
func checkLength(length time.Duration) error {
	if length < time.Second {
		return errors.New("the traffic lasts less than a second; record several minutes")
	}
	return CheckSpan(length)
}

// A splitUse says what split mode has done in one or more replays.
type splitUse struct{ isSplit, assumesLogin, assumesWaiting bool }

// describe adds the use to a fleet.
func (s splitUse) describe(f *Fleet) {
	f.IsSplit = s.isSplit
	f.AssumesLogin = s.assumesLogin
	f.AssumesWaiting = s.assumesWaiting
}

// finish ends a replay at the given time, and adds it to the use.
func (s *splitUse) finish(r *replay.Replay, end time.Duration) (run, error) {
	if err := r.FinishAt(end); err != nil {
		return run{}, err
	}
	p := r.Report("", nil)
	if !p.Exact() {
		return run{}, fmt.Errorf("a packet was rebuilt incorrectly: %s", p.Difference)
	}
	return run{Usage: s.count(p), weight: 1}, nil
}

// count adds a replay's report to the use, and returns its usage.
func (s *splitUse) count(p *replay.Report) Usage {
	u := Usage{Without: p.BytesIn, With: p.BytesWire, WithCertificate: p.Terminated}
	if len(p.Split) > 0 {
		u.With = p.Split[0].BytesWire
	}
	s.isSplit = s.isSplit || len(p.Split) > 0
	s.assumesLogin = s.assumesLogin || p.AssumesLogin
	s.assumesWaiting = s.assumesWaiting || p.AssumesWaiting
	return u
}
