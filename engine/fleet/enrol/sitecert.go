package enrol

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"time"
)

const (
	// rsaBits is the size of both keys. The roots of AWS and Azure use RSA, so their devices may lack ECDSA.
	rsaBits = 2048
	// maxHostName is the length of the longest DNS name (RFC 1035 section 2.3.4).
	maxHostName = 253
	// maxCommonName is ub-common-name of RFC 5280.
	maxCommonName = 64
)

// A device without a clock starts in 1970. The last date means "no expiry" (RFC 5280 section 4.1.2.5).
var notBefore, notAfter = time.Unix(0, 0), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

var hostName = regexp.MustCompile(`^\w[\w-]*(\.\w[\w-]*)*$`)

// checkHostName returns an error unless name is one host name. It must not be an address or a wildcard.
func checkHostName(name string) error {
	_, notAddress := netip.ParseAddr(name)
	if notAddress == nil || len(name) > maxHostName || !hostName.MatchString(name) {
		return fmt.Errorf("%.80q is not a host name", name)
	}
	return nil
}

// issueSiteCert returns the certificate with which a site answers for a broker's name, followed by that of its new CA,
// and the server's key, in PEM.
//
// Each site has a CA of its own, which signs that one certificate. The CA's key is never stored, so
// a device that trusts the CA trusts no other name, even if it ignores name constraints. Neither
// certificate expires, because renewing them would mean visiting every device.
func issueSiteCert(name string) (chain, key []byte, err error) {
	ca, caKey, err := newSiteCA(name)
	if err != nil {
		return nil, nil, err
	}
	serverKey, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"sheaf site"}}, DNSNames: []string{name},
		NotBefore: notBefore, NotAfter: notAfter, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if len(name) <= maxCommonName { // Some embedded clients check only the common name.
		template.Subject.CommonName = name
	}
	server, err := x509.CreateCertificate(rand.Reader, template, ca, serverKey.Public(), caKey)
	if err != nil {
		return nil, nil, err
	}
	key = pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(serverKey)})
	return append(certificatePEM(server), certificatePEM(ca.Raw)...), key, nil
}

func newSiteCA(name string) (*x509.Certificate, *rsa.PrivateKey, error) {
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		// The subject is unique, so that a device can trust the CAs of several sites.
		Subject:   pkix.Name{CommonName: "sheaf site CA " + rand.Text()},
		NotBefore: notBefore, NotAfter: notAfter, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign,
		// The constraints are not marked critical, because mbedTLS would then refuse to load the certificate.
		PermittedDNSDomains: []string{name},
		ExcludedIPRanges: []*net.IPNet{
			{IP: net.IPv4zero.To4(), Mask: make(net.IPMask, net.IPv4len)},
			{IP: net.IPv6zero, Mask: make(net.IPMask, net.IPv6len)},
		},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, err
	}
	ca, err := x509.ParseCertificate(der)
	return ca, key, err
}

func certificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
