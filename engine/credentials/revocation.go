package credentials

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// These errors report why a client certificate failed the revocation check.
var (
	ErrRevoked = errors.New("the client's certificate is revoked")
	ErrNoList  = errors.New("no current revocation list from the client certificate's issuer")
)

// An issuer identifies a CA by its subject and public key, which stay the same
// when its certificate is renewed.
type issuer struct{ subject, key string }

func issuerOf(c *x509.Certificate) issuer {
	return issuer{string(c.RawSubject), string(c.RawSubjectPublicKeyInfo)}
}

// A list is a parsed CRL.
type list struct {
	issuer      string // issuer is the CA's name, for error messages.
	scope       scope
	from, until time.Time       // until is zero if the CRL has no nextUpdate field.
	serials     map[string]bool // serials holds the revoked serial numbers as big-endian bytes.
}

func (l *list) current(now time.Time) bool {
	return !now.Before(l.from) && (l.until.IsZero() || !now.After(l.until))
}

// lists holds the CRLs of each issuer.
type lists map[issuer][]*list

// parseLists reads revocation lists: one in DER, or any number in PEM. Each must be
// signed by one of the authorities. Of two lists with the same issuer and scope, the newer one counts.
func parseLists(b []byte, authorities []*x509.Certificate) (lists, error) {
	ders := [][]byte{b}
	if isPEM(b) {
		ders = nil
		for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "X509 CRL" {
				ders = append(ders, block.Bytes)
			}
		}
	}
	if len(ders) == 0 {
		return nil, errors.New(`no PEM block "X509 CRL"`)
	}
	all := make(lists)
	for _, der := range ders {
		crl, err := x509.ParseRevocationList(der)
		switch {
		case err != nil && isVersion1(der):
			return nil, errVersion1
		case err != nil:
			return nil, fmt.Errorf("no revocation list: %w", err)
		}
		covered, err := parseScope(crl)
		if err != nil {
			return nil, fmt.Errorf("the revocation list of %v %w", crl.Issuer, err)
		}
		by, err := signer(crl, authorities)
		if err != nil {
			return nil, err
		}
		l := &list{
			issuer:  crl.Issuer.String(),
			scope:   covered,
			from:    crl.ThisUpdate,
			until:   crl.NextUpdate,
			serials: make(map[string]bool),
		}
		for _, e := range crl.RevokedCertificateEntries {
			l.serials[string(e.SerialNumber.Bytes())] = true
		}
		switch i := slices.IndexFunc(all[by], func(old *list) bool { return old.scope.equal(covered) }); {
		case i < 0:
			all[by] = append(all[by], l)
		case l.from.After(all[by][i].from):
			all[by][i] = l
		}
	}
	return all, nil
}

// errVersion1 explains a list that crypto/x509 cannot read. OpenSSL writes one unless it has an
// extension to add, such as the list's number.
var errVersion1 = errors.New(`the revocation list has version 1, but version 2 is needed: run "echo 01 > crlnumber", ` +
	`add "crlnumber = crlnumber" to the CA's section of openssl.cnf, and run "openssl ca -gencrl" again`)

// isVersion1 reports whether der is a list without a version field (RFC 5280 section 5.1).
func isVersion1(der []byte) bool {
	var crl struct {
		Content struct {
			Signature  pkix.AlgorithmIdentifier
			Issuer     asn1.RawValue
			ThisUpdate time.Time
		}
	}
	_, err := asn1.Unmarshal(der, &crl)
	return err == nil
}

// signer returns which of the authorities signed a list.
func signer(crl *x509.RevocationList, authorities []*x509.Certificate) (issuer, error) {
	err := errors.New("its issuer is not in the client CA file")
	for _, a := range authorities {
		if !bytes.Equal(a.RawSubject, crl.RawIssuer) {
			continue
		}
		if err = crl.CheckSignatureFrom(a); err == nil {
			return issuerOf(a), nil
		}
	}
	return issuer{}, fmt.Errorf("the revocation list of %v: %w", crl.Issuer, err)
}

// verify implements [tls.Config.VerifyConnection], which also runs for resumed
// sessions. It refuses a client if its certificate is revoked or no current CRL
// covers it.
func (l lists) verify(state tls.ConnectionState, now time.Time) error {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	why := ErrNoList
	for _, chain := range state.VerifiedChains {
		switch err := l.check(chain, now); {
		case err == nil:
			return nil
		case !errors.Is(why, ErrRevoked):
			why = err
		}
	}
	return why
}

// check verifies one chain. The client's own certificate needs a current list that covers it.
// Intermediate certificates need no list, but may be revoked.
func (l lists) check(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain {
		by := chain[min(i+1, len(chain)-1)] // The last certificate is the trust anchor, and counts as its own issuer.
		var current, covered bool
		for _, of := range l[issuerOf(by)] {
			if of.serials[string(c.SerialNumber.Bytes())] {
				return fmt.Errorf("%w: serial number %x", ErrRevoked, c.SerialNumber)
			}
			current = current || of.current(now)
			covered = covered || (of.current(now) && of.scope.covers(c))
		}
		switch {
		case i > 0 || covered:
		case current:
			return fmt.Errorf(
				"%w: the Issuing Distribution Point of its list excludes this certificate, which names the lists %q",
				ErrNoList, c.CRLDistributionPoints)
		default:
			return ErrNoList
		}
	}
	return nil
}

// outdated returns the name of an issuer whose list is not current, or "".
func (l lists) outdated(now time.Time) string {
	for _, all := range l {
		for _, of := range all {
			if !of.current(now) {
				return of.issuer
			}
		}
	}
	return ""
}
