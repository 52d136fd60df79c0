package settings

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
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

// documentVersion is the format of documents. A site refuses any other, and any unknown field,
// because it could not claim to have applied them.
const documentVersion = 1

// withdrawal is the document that sets nothing. A hub without settings sends it to a site that has some.
var withdrawal = Encode(new(config.Sites), nil)

// Encode returns the document for a site, from the fleet's table and the peer's, which must be valid.
// The peer's table holds the adopted servers, if any. Either may be nil, and the result is nil if both are.
// Equal settings give the same document, however they are spelled, and however their hubs and routes are ordered.
func Encode(fleet, peer *config.Sites) *Document {
	if fleet == nil && peer == nil {
		return nil
	}
	s := sitekeys.Overlay(fleet, peer)
	normalize(s)
	normalizeAdopted(s)
	return encode(s)
}

// encode returns the document of a table. None of the keys can name a file, a command or a transport.
func encode(s *config.Sites) *Document {
	text := fmt.Appendf(nil, `{"version":%d`, documentVersion)
	return newDocument(append(sitekeys.AppendMembers(text, s), '}'))
}

// normalize replaces the lists of a table by copies in their standard spelling and order.
func normalize(s *config.Sites) {
	s.Hubs = slices.SortedFunc(slices.Values(s.Hubs), func(a, b config.EnrolHub) int {
		return cmp.Compare(a.Name, b.Name)
	})
	for i := range s.Hubs {
		s.Hubs[i].Fingerprint = canonical(s.Hubs[i].Fingerprint)
	}
	s.Routes = slices.SortedFunc(slices.Values(s.Routes), func(a, b config.Prefix) int { return a.Compare(b.Prefix) })
	s.Protocols = slices.Clone(s.Protocols)
	for i, text := range s.Protocols {
		b, _ := parsers.ParseBinding(text)
		s.Protocols[i] = b.String()
	}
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
		return nil, fmt.Errorf("the settings have format %d, and this release reads format %d: upgrade the site",
			v, documentVersion)
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(d.text, &members) // Only an object has a version.
	delete(members, "version")
	s, err := sitekeys.ParseMembers(members)
	if err != nil {
		return nil, fmt.Errorf("this release cannot read the settings: %w", err)
	}
	return s, cmp.Or(s.Check("sites"), checkAdopted(s))
}
