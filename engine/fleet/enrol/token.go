package enrol

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

// A Token is what a site needs to enrol. Its text is "sheaf1_" and these bytes in base32:
//
//	endpoint length (1) | hub fingerprint (32) | secret (16) | endpoint | CRC-32 (4)
//
// The length comes first, so that a truncated token can be told from a mistyped one.
type Token struct {
	Hub      tunnel.Fingerprint
	Endpoint string
	secret   secret
}

// A secret proves that a site was invited. It is random, so a fast hash is enough to store it.
type secret [16]byte

func (s secret) hash() string {
	sum := sha256.Sum256(s[:])
	return hex.EncodeToString(sum[:])
}

// idLength is how many digits of the hash identify an invitation.
const idLength = 12

func (s secret) id() string { return s.hash()[:idLength] }

const (
	tokenName      = "sheaf"
	tokenVersion   = 1
	tokenAlphabet  = "0123456789abcdefghjkmnpqrstvwxyz" // Fingerprints use the same one.
	secretOffset   = 1 + len(tunnel.Fingerprint{})
	endpointOffset = secretOffset + len(secret{})
)

var tokenEncoding = base32.NewEncoding(tokenAlphabet).WithPadding(base32.NoPadding)

// ID returns the identifier of the token's invitation, which is not secret.
func (t Token) ID() string { return t.secret.id() }

// String describes the token without revealing its secret.
func (t Token) String() string { return "token for invitation " + t.ID() }

// Text returns the whole token. The endpoint must be valid.
func (t Token) Text() string {
	b := slices.Concat([]byte{byte(len(t.Endpoint))}, t.Hub[:], t.secret[:], []byte(t.Endpoint))
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return fmt.Sprintf("%s%d_%s", tokenName, tokenVersion, tokenEncoding.EncodeToString(b))
}

// ParseToken is the inverse of [Token.Text]. It ignores case, white space and quotes. Its
// errors never contain the secret.
func ParseToken(text string) (Token, error) {
	text = strings.Map(normalise, text)
	head, body, _ := strings.Cut(text, "_")
	digits, named := strings.CutPrefix(head, tokenName)
	switch version, err := strconv.ParseUint(digits, 10, 8); {
	case text == "":
		return Token{}, errors.New("the token is empty")
	case !named || err != nil:
		return Token{}, fmt.Errorf(`this is not a token: expected what "sheaf invite" printed, which starts with %s%d_`,
			tokenName, tokenVersion)
	case version != tokenVersion:
		return Token{}, fmt.Errorf(
			"the token has version %d, and this program reads version %d: upgrade sheaf on this host",
			version, tokenVersion)
	}
	b, err := decodeToken(body)
	if err != nil {
		return Token{}, fmt.Errorf("the token %w; copy it again", err)
	}
	t := Token{Hub: tunnel.Fingerprint(b[1:]), secret: secret(b[secretOffset:]), Endpoint: string(b[endpointOffset:])}
	if err := config.CheckPublicEndpoint(t.Endpoint); err != nil {
		return Token{}, fmt.Errorf("the token is invalid: %w", err)
	}
	return t, nil
}

// normalise undoes what terminals, mail programs and retyping do to a character of a token.
func normalise(r rune) rune {
	r = unicode.ToLower(r)
	switch {
	case r == '`' || unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Quotation_Mark):
		return -1
	case r == 'o':
		return '0'
	case r == 'i' || r == 'l':
		return '1'
	}
	return r
}

// decodeToken checks a token's length and checksum, and returns the bytes before the checksum.
func decodeToken(body string) ([]byte, error) {
	for _, r := range body {
		if !strings.ContainsRune(tokenAlphabet, r) {
			return nil, fmt.Errorf("contains the invalid character %q", r)
		}
	}
	b, err := tokenEncoding.DecodeString(body)
	if len(b) == 0 {
		return nil, errors.New("is truncated")
	}
	size := endpointOffset + int(b[0])
	switch want := tokenEncoding.EncodedLen(size + crc32.Size); {
	case len(body) < want:
		return nil, fmt.Errorf("is truncated: it has %d of %d characters after the underscore", len(body), want)
	case len(body) > want:
		return nil, fmt.Errorf("is too long: it has %d characters after the underscore instead of %d", len(body), want)
	case err != nil || crc32.ChecksumIEEE(b[:size]) != binary.BigEndian.Uint32(b[size:]):
		return nil, errors.New("has a wrong character")
	}
	return b[:size], nil
}
