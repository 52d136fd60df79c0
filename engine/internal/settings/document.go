package settings

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"unicode/utf8"

	"sheaf/engine/config"
	"sheaf/parsers"
)

// An ID is the start of the SHA-256 of a document. The zero ID stands for none.
type ID [8]byte

func (id ID) String() string {
	if id == (ID{}) {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// A Document is the encoded settings of one site. It is immutable, and nil stands for none.
type Document struct {
	text []byte
	id   ID
	// reduced is the document without its protocols, or nil if it has none. Only a hub has it.
	reduced *Document
}

// newDocument takes ownership of text, which may be invalid.
func newDocument(text []byte) *Document {
	sum := sha256.Sum256(text)
	return &Document{text: text, id: ID(sum[:])}
}

// ID returns the document's hash.
func (d *Document) ID() ID {
	if d == nil {
		return ID{}
	}
	return d.id
}

// protocolsVersion is the first wire version in which a document can have protocols.
const protocolsVersion = 9

// forVersion returns what a site with a wire version can read of the document.
func (d *Document) forVersion(version uint8) *Document {
	if d == nil || d.reduced == nil || version >= protocolsVersion {
		return d
	}
	return d.reduced
}

// documentVersion is the format of documents. A site refuses any other, and any unknown field,
// because it could not claim to have applied them.
const documentVersion = 1

// withdrawal is the document that sets nothing. A hub without settings sends it to a site that has some.
var withdrawal = Encode(new(config.Sites), nil)

// fields is the JSON form of a document. None of its fields can name a file, a command or a transport.
type fields struct {
	Version  int               `json:"version"`
	Serial   uint32            `json:"serial,omitempty"`
	Hubs     []config.EnrolHub `json:"hubs,omitempty"`
	Routes   []netip.Prefix    `json:"routes,omitempty"`
	Profile  config.Profile    `json:"profile,omitempty"`
	Window   duration          `json:"window,omitzero"`
	Quiet    duration          `json:"quiet,omitzero"`
	AckWait  duration          `json:"ack_wait,omitzero"`
	PingWait duration          `json:"ping_wait,omitzero"`
	Split    *splitFields      `json:"split,omitempty"`

	Protocols []string `json:"protocols,omitempty"`
}

type splitFields struct {
	Enabled       bool     `json:"enabled"`
	Window        duration `json:"window,omitzero"`
	ConfirmWindow duration `json:"confirm_window,omitzero"`
	Urgent        []string `json:"urgent,omitempty"`
	Servers       []string `json:"server,omitempty"`
	Heartbeat     duration `json:"heartbeat,omitzero"`
}

// A duration has the spelling and the range of a configuration's.
type duration config.Duration

func (d duration) MarshalText() ([]byte, error)  { return []byte(d.Duration.String()), nil }
func (d *duration) UnmarshalText(b []byte) error { return (*config.Duration)(d).UnmarshalText(b) }

// Encode returns the document for a site, from the fleet's table and the peer's, which must be valid.
// Either may be nil, and the result is nil if both are. Equal settings give the same document,
// however they are spelled, and however their hubs and routes are ordered.
func Encode(fleet, peer *config.Sites) *Document {
	if fleet == nil && peer == nil {
		return nil
	}
	f, p := cmp.Or(fleet, new(config.Sites)), cmp.Or(peer, new(config.Sites))
	out := fields{
		Version: documentVersion, Serial: f.Serial + min(p.Serial, math.MaxUint32-f.Serial),
		Routes: config.List(firstList(p.Routes, f.Routes)), Profile: cmp.Or(p.Profile, f.Profile),
		Window: duration(cmp.Or(p.Window, f.Window)), Quiet: duration(cmp.Or(p.Quiet, f.Quiet)),
		AckWait: duration(cmp.Or(p.AckWait, f.AckWait)), PingWait: duration(cmp.Or(p.PingWait, f.PingWait)),
	}
	for _, hub := range firstList(p.Hubs, f.Hubs) {
		hub.Fingerprint = canonical(hub.Fingerprint)
		out.Hubs = append(out.Hubs, hub)
	}
	slices.SortFunc(out.Hubs, func(a, b config.EnrolHub) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(out.Routes, netip.Prefix.Compare)
	if f.Split != nil || p.Split != nil {
		f, p := cmp.Or(f.Split, new(config.SiteSplit)), cmp.Or(p.Split, new(config.SiteSplit))
		out.Split = &splitFields{
			Enabled: *cmp.Or(p.Enabled, f.Enabled, new(true)), Heartbeat: duration(cmp.Or(p.Heartbeat, f.Heartbeat)),
			Window: duration(cmp.Or(p.Window, f.Window)), ConfirmWindow: duration(cmp.Or(p.ConfirmWindow, f.ConfirmWindow)),
			Urgent: firstList(p.Urgent, f.Urgent), Servers: firstList(p.Servers, f.Servers),
		}
	}
	reduced := out.encode()
	if len(f.Protocols) == 0 {
		return reduced
	}
	for _, text := range f.Protocols {
		b, _ := parsers.ParseBinding(text)
		out.Protocols = append(out.Protocols, b.String())
	}
	whole := out.encode()
	whole.reduced = reduced
	return whole
}

func (f *fields) encode() *Document {
	text, _ := json.Marshal(f) // These types cannot fail.
	return newDocument(text)
}

// firstList returns a unless its key is absent. An empty list counts as present.
func firstList[S ~[]E, E any](a, b S) S {
	if a != nil {
		return a
	}
	return b
}

// canonical returns valid fingerprints in their standard spelling.
func canonical(f config.Fingerprints) (out config.Fingerprints) {
	keys, _ := f.Parse()
	for _, key := range keys {
		out = append(out, key.String())
	}
	return out
}

// A header holds the fields that every format has.
type header struct {
	Version int
	Serial  uint32
}

// header leaves the fields zero that cannot be read.
func (d *Document) header() (h header) {
	if d != nil {
		_ = json.Unmarshal(d.text, &h)
	}
	return h
}

// decode validates a document from an untrusted hub. No document gives an empty table.
func (d *Document) decode() (*config.Sites, error) {
	if d == nil {
		return new(config.Sites), nil
	}
	switch v := d.header().Version; {
	case !json.Valid(d.text) || !utf8.Valid(d.text):
		return nil, errors.New("the settings are not valid JSON")
	case v != documentVersion:
		return nil, fmt.Errorf("the settings have format %d, and this release reads format %d: upgrade the site", v, documentVersion)
	}
	var f fields
	decoder := json.NewDecoder(bytes.NewReader(d.text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&f); err != nil {
		return nil, fmt.Errorf("this release cannot read the settings: %w", err)
	}
	s := &config.Sites{
		Serial: f.Serial, Hubs: f.Hubs, Profile: f.Profile, Window: config.Duration(f.Window), Quiet: config.Duration(f.Quiet),
		AckWait: config.Duration(f.AckWait), PingWait: config.Duration(f.PingWait), Protocols: f.Protocols,
	}
	for _, p := range f.Routes {
		s.Routes = append(s.Routes, config.Prefix{Prefix: p})
	}
	if t := f.Split; t != nil {
		s.Split = &config.SiteSplit{
			Enabled: &t.Enabled, Window: config.Duration(t.Window), ConfirmWindow: config.Duration(t.ConfirmWindow),
			Urgent: t.Urgent, Servers: t.Servers, Heartbeat: config.Duration(t.Heartbeat),
		}
	}
	return s, s.Check("sites")
}
