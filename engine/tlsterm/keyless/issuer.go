package keyless

import (
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	dertag "golang.org/x/crypto/cryptobyte/asn1"
)

// IssuerID returns the ID of a CA's name, which must come from a parsed certificate. It hashes the name's text,
// because one name can have several encodings.
func IssuerID(name pkix.Name) NameID {
	sum := sha256.Sum256([]byte(nameText(name)))
	return NameID(sum[:])
}

// An attribute is a part of a name that RFC 4514 or crypto/x509 knows by a keyword.
type attribute struct {
	keyword string
	// arc is the last number of the attribute's OID, which begins with 2.5.4.
	arc    int
	values []string
}

// nameText returns the text of a name as the wire format defines it. That is what [pkix.Name.String] returns in
// Go 1.26. Later releases of Go print some names differently, and both gateways must hash the same bytes.
func nameText(name pkix.Name) string {
	known := []attribute{
		{"SERIALNUMBER", 5, unlessEmpty(name.SerialNumber)}, {"CN", 3, unlessEmpty(name.CommonName)},
		{"OU", 11, name.OrganizationalUnit}, {"O", 10, name.Organization}, {"POSTALCODE", 17, name.PostalCode},
		{"STREET", 9, name.StreetAddress}, {"L", 7, name.Locality}, {"ST", 8, name.Province}, {"C", 6, name.Country},
	}
	var parts []string
	for _, a := range known {
		if len(a.values) > 0 {
			parts = append(parts, a.text())
		}
	}
	for _, other := range slices.Backward(name.Names) {
		hasKeyword := slices.ContainsFunc(known, func(a attribute) bool {
			return other.Type.Equal(asn1.ObjectIdentifier{2, 5, 4, a.arc})
		})
		if !hasKeyword {
			value, _ := other.Value.(string) // Any other type of value counts as empty, because the ID is only a hint.
			parts = append(parts, fmt.Sprintf("%s=#%x", dotted(other.Type), encodeString(value)))
		}
	}
	return strings.Join(parts, ",")
}

func unlessEmpty(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

// text returns the attribute's values with the escapes of RFC 4514 section 2.4.
func (a attribute) text() string {
	var b strings.Builder
	for i, value := range a.values {
		if i > 0 {
			b.WriteByte('+')
		}
		b.WriteString(a.keyword + "=")
		for at, r := range value {
			isSpecialHere := (at == 0 && (r == ' ' || r == '#')) || (at == len(value)-1 && r == ' ')
			if isSpecialHere || strings.ContainsRune(`"+,;<>\`, r) {
				b.WriteByte('\\')
			}
			b.WriteRune(r)
		}
	}
	return b.String()
}

func dotted(oid asn1.ObjectIdentifier) string {
	arcs := make([]string, len(oid))
	for i, arc := range oid {
		arcs[i] = strconv.Itoa(arc)
	}
	return strings.Join(arcs, ".")
}

// encodeString returns a value's DER as a PrintableString if that type has all its characters,
// and otherwise as a UTF8String.
func encodeString(value string) []byte {
	const printable = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 '()+,-./:=?"
	tag := dertag.PrintableString
	if strings.Trim(value, printable) != "" {
		tag = dertag.UTF8String
	}
	var b cryptobyte.Builder
	b.AddASN1(tag, func(content *cryptobyte.Builder) { content.AddBytes([]byte(value)) })
	return b.BytesOrPanic() // Only a value of 4 GB could fail.
}
