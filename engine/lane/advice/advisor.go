// Package advice estimates what other settings would save on the link to a peer.
//
// The messages lane describes each frame of both directions: its time, its size, and what its packets
// are to the hosts. An [Advisor] charges the frame to one model of the link for the present settings
// and one for each alternative. Split mode drops the frames that hold only TCP ACKs and MQTT pings,
// and a window joins the frames whose messages nobody waits for. The difference between two models
// is compared with what the link has really carried.
//
// The estimates leave out the smaller headers and shorter handshakes of split mode, so they are too low
// for short connections, by up to 25 percentage points. Otherwise they are within 5 points in simulations.
// They assume that no topic is urgent. What decryption
// saves depends on content that the gateway cannot see, so that estimate is a range.
//
// A confirm_window joins messages of QoS 1. Its estimate counts only what different connections could share, so it
// is too low for a client that publishes several times within the window.
//
// An Advisor also notices messages that their senders have compressed, by the first bytes of gzip and zstd.
//
// A [PortFinder] watches the bulk lane for brokers whose ports nobody has named.
//
// The package has no goroutine, clock or I/O.
package advice

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"sheaf/engine/split/estimate"
	"sheaf/engine/split/stream"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/internal/base/linksize"
	"sheaf/tunnel"
)

const (
	// minSaving is the share of the link's bytes from which a saving is worth a mention.
	minSaving = 0.2
	// No estimate is given before this much time has passed, and no advice before this many bytes have crossed.
	minPeriod = 5 * time.Minute
	minBytes  = 4000
	// An estimate covers the current generation and the one before it.
	generation = time.Hour

	// Window is the one that is advised. The models use a little less, so that they do not join frames
	// that a peer with this window has sent with some jitter.
	Window      = 10 * time.Second
	modelWindow = 9500 * time.Millisecond
	// replyWait is how long packet mode holds a reply such as a PUBACK, in a steady flow and with the default ack_wait.
	replyWait = 50 * time.Millisecond
	// tagBytes is the part of each TLS record that decryption always saves.
	tagBytes = 16
)

// These are the alternatives for which an Advisor has a model.
const (
	present = iota
	split
	windowHere
	windowAtPeer
	numModels
)

// A Link describes how a lane's frames travel.
type Link struct {
	Stream estimate.Transport // Stream describes the packets of the transport's stream.
	RTT    time.Duration
	// ReportDelay is how long the receiver of a frame on the stream waits before it sends a report.
	ReportDelay time.Duration
	Thin        bool // Thin is set if small frames travel as thin datagrams.
	Reliable    bool // Reliable is set if frames on the stream get a report only when they ask for one.
	Split       bool // Split is set if both gateways have agreed on split mode.
}

// A reading holds an Advisor's counters at one time.
type reading struct {
	at                 time.Duration
	link               uint64
	models             [numModels]int64
	encrypted, records int64
	confirmSaved       int64
	compression        compression
}

// An Advisor holds the estimates for one peer. Its methods are safe for concurrent use. Restart and
// Advice may be called on a nil Advisor.
type Advisor struct {
	rules     *Rules
	linkBytes func() uint64

	mu               sync.Mutex
	started, inSplit bool
	models           [numModels]model
	confirm          confirmModel
	ciphertext       Ciphertext
	records          int64
	compression      compression
	// from is where the estimates begin, and next is where they will begin in the next generation.
	from, next reading
}

// New returns an Advisor. The function linkBytes returns what the link to the peer has carried so far.
func New(rules *Rules, linkBytes func() uint64) *Advisor {
	return &Advisor{rules: rules, linkBytes: linkBytes}
}

// Rules returns the rules that fill in a [Frame].
func (a *Advisor) Rules() *Rules { return a.rules }

// Restart discards the estimates, because the peer's settings may have changed.
func (a *Advisor) Restart() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.started = false
	a.ciphertext.lead = 0
}

// Add counts a frame.
func (a *Advisor) Add(now time.Duration, d tunnel.Direction, f Frame, link Link) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !a.started, link.Split != a.inSplit:
		for i := range a.models {
			a.models[i] = model{sentAt: [2]time.Duration{now, now}, acks: confirmations{askedAt: now}}
		}
		a.confirm = confirmModel{}
		a.from = a.read(now)
		a.started = true
		a.inSplit = link.Split
		a.next = a.from
	case now-a.next.at >= generation:
		a.from, a.next = a.next, a.read(now)
	}
	a.ciphertext.add(d, &f)
	a.records += int64(f.records)
	a.compression.add(now, d, &f.compressed)
	a.models[present].add(now, d, f.Size, 0, 0, &link)

	kind := f.kind
	switch {
	case f.IsReport: // The models send their own.
		return
	case !f.parsed, link.Split && f.hostTCP: // Split mode leaves these packets alone.
		kind = stream.Request
	case kind == 0:
		return
	}

	if kind == stream.Reply && f.hasReply && !link.Split {
		// Split mode sends the reply at once, in time to carry the transport's delayed ACK for the request.
		for _, m := range [...]int{split, windowHere, windowAtPeer} {
			a.models[m].acks.extend(d, replyWait)
		}
	}

	before := a.models[split].bytes
	a.models[split].add(now, d, f.Size, kind, 0, &link)
	if link.Split {
		f.kind = kind
		overhead := a.models[split].bytes - before - int64(max(f.Size-framing, 0))
		a.confirm.add(now, d, &f, overhead, link.RTT)
	}

	var windows [numModels]time.Duration
	if d == tunnel.Sent {
		windows[windowHere] = modelWindow
	} else {
		windows[windowAtPeer] = modelWindow
	}
	a.models[windowHere].add(now, d, f.Size, kind, windows[windowHere], &link)
	a.models[windowAtPeer].add(now, d, f.Size, kind, windows[windowAtPeer], &link)
}

// read returns the counters. The caller holds mu.
func (a *Advisor) read(now time.Duration) reading {
	r := reading{at: now, link: a.linkBytes(), encrypted: int64(a.ciphertext.Bytes), records: a.records}
	r.confirmSaved = a.confirm.saved
	r.compression = a.compression
	for i := range a.models {
		r.models[i] = a.models[i].bytes
	}
	return r
}

// Advice returns the changes that would save markedly.
func (a *Advisor) Advice(now time.Duration) (list []status.Advice) {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.started {
		return nil
	}
	to := a.read(now)
	if to.link < a.from.link+minBytes {
		return nil
	}

	if now-a.from.at >= minPeriod {
		list = a.estimate(a.from, to)
	}
	return append(list, compressionAdvice(a.from, to)...)
}

// estimate returns the changes that would have saved at least minSaving of the link's bytes between two readings.
// The caller holds mu.
func (a *Advisor) estimate(from, to reading) (list []status.Advice) {
	link := to.link - min(from.link, to.link)
	// Lanes count frames that an outage may have kept off the link, so no share may exceed the whole.
	cost := func(model int) float64 { return float64(to.models[model] - from.models[model]) }
	whole := max(float64(link), cost(present))
	add := func(setting, where, change string, least, most float64, remark string) {
		figure := percent(least)
		if most > 0 {
			figure += " to " + percent(most)
		}
		list = append(list, status.Advice{
			Setting: setting, Where: where, Saving: least, MostSaving: most, BytesLink: link, Period: to.at - from.at,
			Text: fmt.Sprintf("%s would save an estimated %s of the link's bytes. %s", change, figure, remark),
		})
	}

	base := cost(present)
	mode := ""
	if !a.inSplit {
		if saving := (base - cost(split)) / whole; saving >= minSaving {
			add("split", "both", "Split mode", saving, 0, "Connected clients must connect again to use it.")
		}
		base = min(base, cost(split))
		mode = "split mode and "
	}
	for _, w := range [...]struct {
		model       int
		where, name string
	}{{windowAtPeer, "peer", "the peer"}, {windowHere, "here", "this gateway"}} {
		// The window must also save markedly on what split mode alone would leave.
		if base-cost(w.model) >= minSaving*(whole-cost(present)+base) {
			add("window", w.where, fmt.Sprintf("Using %sa longer window at %s", mode, w.name),
				(cost(present)-cost(w.model))/whole, 0,
				windowCaution(Window)+" The estimate assumes that no topic is urgent.")
		}
	}
	// Decryption also lets the copies of a fan-out share their packets.
	least := float64(tagBytes*(to.records-from.records)) / whole
	most := min(float64(to.encrypted-from.encrypted)*(1+float64(estimate.TCPHeaders)/linksize.FullBatch)/whole, 1)
	if least < most && (least+most)/2 >= minSaving {
		add("tls", "both", "Decrypting TLS", least, most,
			"The saving depends on how well the messages compress. See docs/tls.md.")
	}
	if saving := float64(to.confirmSaved-from.confirmSaved) / whole; saving >= minSaving {
		add(ConfirmSetting, "peer", "Letting QoS 1 messages wait", saving, 0, confirmCondition())
	}
	return list
}

func windowCaution(window time.Duration) string {
	return strings.Join(statustext.WindowCaution(window), " ")
}

func percent(share float64) string { return fmt.Sprintf("%.0f%%", math.Floor(100*share)) }
