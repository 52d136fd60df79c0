package credentials

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

var (
	oidIssuingDistributionPoint = asn1.ObjectIdentifier{2, 5, 29, 28}
	oidCRLDistributionPoints    = asn1.ObjectIdentifier{2, 5, 29, 31}
)

// A scope says which of its issuer's certificates a revocation list covers. It is the Issuing
// Distribution Point extension of RFC 5280 section 5.2.5. The zero value covers all of them.
type scope struct {
	Name           pointName      `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

// A pointName is a DistributionPointName (RFC 5280 section 4.2.1.13).
type pointName struct {
	Full     []asn1.RawValue `asn1:"optional,tag:0"`
	Relative asn1.RawValue   `asn1:"optional,tag:1"`
}

// parseScope returns the scope of a list. It fails for a list that cannot show that a certificate
// is valid, and for any other critical extension (RFC 5280 section 5.2).
func parseScope(crl *x509.RevocationList) (s scope, err error) {
	for _, e := range crl.Extensions {
		switch {
		case e.Id.Equal(oidIssuingDistributionPoint):
			if _, err := asn1.Unmarshal(e.Value, &s); err != nil {
				return s, fmt.Errorf("has an invalid Issuing Distribution Point: %w", err)
			}
		case e.Critical:
			return s, fmt.Errorf("has a critical extension %v: only complete lists from one issuer are supported", e.Id)
		}
	}
	if s.OnlyReasons.Bytes != nil || s.Indirect || s.OnlyAttributes || s.Name.Relative.FullBytes != nil {
		return s, errors.New(
			"is indirect, has a relative name, or covers only some reasons or attribute certificates: use the issuer's complete list")
	}
	return s, nil
}

// equal reports whether two lists cover the same certificates, so that the newer replaces the older.
func (s scope) equal(other scope) bool {
	return s.OnlyUsers == other.OnlyUsers &&
		s.OnlyCAs == other.OnlyCAs &&
		slices.EqualFunc(s.Name.Full, other.Name.Full, sameName)
}

func sameName(a, b asn1.RawValue) bool { return bytes.Equal(a.FullBytes, b.FullBytes) }

// covers reports whether the list would name c if it were revoked (RFC 5280 section 6.3.3).
//
// A CA may split its revocations between several lists, and then tells each certificate which one
// applies. A certificate that names no distribution point is covered by any list of its issuer.
// step-ca issues such certificates by default, although its one list has a name.
func (s scope) covers(c *x509.Certificate) bool {
	if (s.OnlyUsers && c.IsCA) || (s.OnlyCAs && !c.IsCA) {
		return false
	}
	for _, e := range c.Extensions {
		if e.Id.Equal(oidCRLDistributionPoints) && len(s.Name.Full) > 0 {
			return s.isListedIn(e.Value)
		}
	}
	return true
}

// isListedIn reports whether a CRL Distribution Points extension has one of the scope's names.
func (s scope) isListedIn(extension []byte) bool {
	var points []struct {
		Name pointName `asn1:"optional,tag:0"`
	}
	if _, err := asn1.Unmarshal(extension, &points); err != nil {
		return false
	}
	for _, point := range points {
		for _, name := range point.Name.Full {
			if slices.ContainsFunc(s.Name.Full, func(own asn1.RawValue) bool { return sameName(own, name) }) {
				return true
			}
		}
	}
	return false
}
