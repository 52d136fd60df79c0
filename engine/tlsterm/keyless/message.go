package keyless

import (
	"crypto/sha256"
	"errors"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// ErrMalformed means that the peer has sent an invalid question, answer or report.
var ErrMalformed = errors.New("malformed message about a TLS handshake")

// A ChainID is the start of the SHA-256 of a chain. The zero value stands for none.
type ChainID [8]byte

// IDOf returns the ID of a chain of DER certificates.
func IDOf(chain [][]byte) ChainID {
	sum := sha256.Sum256(slices.Concat(chain...))
	return ChainID(sum[:])
}

// An Offer is what a ClientHello asks of the broker. The hub repeats it in its own handshake.
type Offer struct {
	ServerName string
	Protocols  []string // Protocols lists the ALPN names.
	HasTLS13   bool
	// WantsStaple is set if the device asks for a stapled OCSP answer.
	WantsStaple bool
}

// A Question asks the hub to approve a site's handshake with a device.
type Question struct {
	Offer
	// Chain and Protocol are what the site has answered the offer with. Protocol is empty or one of Protocols.
	Chain    ChainID
	Protocol string
	// Profile is the profile with which the site has answered.
	Profile Profile
	// ToSign is zero if the handshake needs no signature.
	ToSign ToSign
}

// These bits make up the first byte of a question.
const (
	flagTLS13 = 1 << iota
	flagPSS
	// flagVerify marks a CertificateVerify, which is sent without its fixed prefix.
	flagVerify
	// flagProfile is always set.
	flagProfile
	flagStopsAtTLS12
	flagTickets
	flagStaple
	flagAsks
	profileFlags = flagStopsAtTLS12 | flagTickets | flagAsks
)

func (p Profile) flags() (flags uint8) {
	if p.StopsAtTLS12 {
		flags |= flagStopsAtTLS12
	}
	if p.SendsTickets {
		flags |= flagTickets
	}
	if p.AsksForCertificate {
		flags |= flagAsks
	}
	return flags
}

func profileOf(flags uint8) Profile {
	return Profile{
		StopsAtTLS12:       flags&flagStopsAtTLS12 != 0,
		SendsTickets:       flags&flagTickets != 0,
		AsksForCertificate: flags&flagAsks != 0,
	}
}

// AppendQuestion appends a question. It fails if a field is too long for its length.
func AppendQuestion(dst []byte, q *Question) ([]byte, error) {
	flags := flagProfile | q.Profile.flags()
	if q.HasTLS13 {
		flags |= flagTLS13
	}
	if q.ToSign.IsPSS {
		flags |= flagPSS
	}
	if q.WantsStaple {
		flags |= flagStaple
	}
	message, isVerify := cutVerifyPrefix(q.ToSign.Message)
	if isVerify {
		flags |= flagVerify
	}
	b := cryptobyte.NewBuilder(dst)
	b.AddUint8(flags)
	b.AddBytes(q.Chain[:])
	addString(b, q.ServerName)
	b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) {
		for _, protocol := range q.Protocols {
			addString(b, protocol)
		}
	})
	b.AddUint8(uint8(slices.Index(q.Protocols, q.Protocol) + 1))
	b.AddUint8(uint8(q.ToSign.Hash))
	if flags&flagAsks != 0 {
		b.AddBytes(q.Profile.Authorities[:])
	}
	b.AddBytes(message)
	return b.Bytes()
}

// ParseQuestion parses all of b. The result does not borrow it.
func ParseQuestion(b []byte) (*Question, error) {
	var (
		q                     Question
		flags, chosen, hash   uint8
		serverName, protocols cryptobyte.String
	)
	s := cryptobyte.String(b)
	isComplete := s.ReadUint8(&flags) && s.CopyBytes(q.Chain[:]) && s.ReadUint8LengthPrefixed(&serverName) &&
		s.ReadUint8LengthPrefixed(&protocols) && s.ReadUint8(&chosen) && s.ReadUint8(&hash)
	if !isComplete || flags&flagProfile == 0 {
		return nil, ErrMalformed
	}
	for !protocols.Empty() {
		var protocol cryptobyte.String
		if !protocols.ReadUint8LengthPrefixed(&protocol) || protocol.Empty() {
			return nil, ErrMalformed
		}
		q.Protocols = append(q.Protocols, string(protocol))
	}
	if int(chosen) > len(q.Protocols) {
		return nil, ErrMalformed
	}
	if chosen > 0 {
		q.Protocol = q.Protocols[chosen-1]
	}
	q.ServerName = string(serverName)
	q.HasTLS13 = flags&flagTLS13 != 0
	q.Profile = profileOf(flags)
	q.WantsStaple = flags&flagStaple != 0
	if flags&flagAsks != 0 && !s.CopyBytes(q.Profile.Authorities[:]) {
		return nil, ErrMalformed
	}
	q.ToSign = ToSign{Hash: HashAlgorithm(hash), IsPSS: flags&flagPSS != 0}
	if flags&flagVerify != 0 {
		q.ToSign.Message = []byte(verifyPrefix)
	}
	q.ToSign.Message = append(q.ToSign.Message, s...)
	return &q, nil
}

// A Verdict is the kind of an answer.
type Verdict uint8

// These are the verdicts. Refused is encoded as an empty answer, and each of the others as its value.
const (
	// Refused means that the hub approves no handshake of this site with this server.
	Refused Verdict = 0
	// Declined means that the hub does not approve this handshake.
	Declined Verdict = 1
	// Approved means that the stream now carries the decrypted bytes.
	Approved Verdict = 2
	// Corrected means that the site should ask again, with the answer's protocol, chain and profile.
	Corrected Verdict = 4
)

// An Answer is the hub's reply to a [Question].
type Answer struct {
	Verdict Verdict
	// Signature goes with Approved, if the question has asked for one.
	Signature []byte
	// Protocol and Chain go with Corrected. Chain is empty if the site has the right one.
	Protocol string
	Chain    [][]byte
	// Profile goes with Corrected. Authorities has the CA names that the profile identifies.
	Profile     Profile
	Authorities Authorities
}

// AppendAnswer appends an answer. It fails if a field is too long for its length.
func AppendAnswer(dst []byte, a *Answer) ([]byte, error) {
	if a.Verdict == Refused {
		return dst, nil
	}
	b := cryptobyte.NewBuilder(dst)
	b.AddUint8(uint8(a.Verdict))
	switch a.Verdict {
	case Approved:
		b.AddBytes(a.Signature)
	case Corrected:
		b.AddUint8(a.Profile.flags())
		if a.Profile.AsksForCertificate {
			b.AddUint16LengthPrefixed(func(b *cryptobyte.Builder) { addList(b, a.Authorities) })
		}
		addString(b, a.Protocol)
		addList(b, a.Chain)
	}
	return b.Bytes()
}

// ParseAnswer parses all of b. The result borrows it.
func ParseAnswer(b []byte) (*Answer, error) {
	if len(b) == 0 {
		return &Answer{Verdict: Refused}, nil
	}
	a := &Answer{Verdict: Verdict(b[0])}
	rest := cryptobyte.String(b[1:])
	switch a.Verdict {
	case Declined:
		return a, nil
	case Approved:
		a.Signature = rest
		return a, nil
	case Corrected:
		var flags uint8
		if rest.ReadUint8(&flags) && flags&^profileFlags == 0 {
			return parseCorrection(rest, profileOf(flags))
		}
	}
	return nil, ErrMalformed
}

func addString(b *cryptobyte.Builder, s string) {
	b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(s)) })
}

func parseCorrection(s cryptobyte.String, profile Profile) (_ *Answer, err error) {
	a := &Answer{Verdict: Corrected, Profile: profile}
	var field cryptobyte.String
	if profile.AsksForCertificate {
		if !s.ReadUint16LengthPrefixed(&field) || len(field) > maxAuthorities {
			return nil, ErrMalformed
		}
		if a.Authorities, err = parseList(field); err != nil {
			return nil, err
		}
		a.Profile.Authorities = a.Authorities.ID()
	}
	if !s.ReadUint8LengthPrefixed(&field) {
		return nil, ErrMalformed
	}
	a.Protocol = string(field)
	if a.Chain, err = parseList(s); err != nil {
		return nil, err
	}
	return a, nil
}

// addList adds DER values, each after its length.
func addList(b *cryptobyte.Builder, list [][]byte) {
	for _, der := range list {
		b.AddUint16LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(der) })
	}
}

// parseList parses all of s. The result borrows it.
func parseList(s cryptobyte.String) (list [][]byte, _ error) {
	for !s.Empty() {
		var der cryptobyte.String
		if !s.ReadUint16LengthPrefixed(&der) {
			return nil, ErrMalformed
		}
		list = append(list, der)
	}
	return list, nil
}
