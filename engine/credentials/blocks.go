package credentials

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"sheaf/internal/base/usertext"
)

// These are the labels of PEM blocks (RFC 7468).
const (
	certificateType = "CERTIFICATE"
	keyType         = "PRIVATE KEY"
)

var (
	errDamaged = errors.New("a PEM block is truncated or damaged, or its BEGIN or END is not on a line of its own")
	errPKCS12  = errors.New(`it is a PKCS #12 archive; convert it with "openssl pkcs12 -nodes -in FILE -out NEW.pem", and give NEW.pem as both certificate and key`)
)

// findBlocks returns the intact PEM blocks whose label ends in kind, and errDamaged if any block is not intact.
// If there are none, the error says what the file holds instead.
func findBlocks(file []byte, kind string) ([]*pem.Block, error) {
	text := usertext.Decode(file)
	var found, others []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, kind) {
			found = append(found, block)
		} else {
			others = append(others, block)
		}
	}
	switch {
	case len(found)+len(others) < bytes.Count(text, []byte("-----BEGIN ")):
		return found, errDamaged
	case len(found) > 0:
		return found, nil
	case len(others) > 0:
		return nil, fmt.Errorf("expected a %s, but found %.30q", strings.ToLower(kind), others[0].Type)
	case IsPKCS12(file):
		return nil, errPKCS12
	}
	return nil, fmt.Errorf("expected a %s in PEM or DER format", strings.ToLower(kind))
}

// IsPKCS12 recognises the start of a PFX structure (RFC 7292 section 4).
func IsPKCS12(file []byte) bool {
	const indefinite = "\x30\x80\x02\x01\x03" // NSS and Bouncy Castle write BER, which encoding/asn1 refuses.
	var pfx struct{ Version int }
	_, err := asn1.Unmarshal(file, &pfx)
	return (err == nil && pfx.Version == 3) || bytes.HasPrefix(file, []byte(indefinite))
}
