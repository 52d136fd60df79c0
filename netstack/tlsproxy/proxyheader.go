package tlsproxy

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"sheaf/netstack/internal/relay"
)

// maxProxyName limits a name in a PROXY header, in bytes. A common name has at most 64
// characters (RFC 5280 appendix A.1), and a host name at most 253.
const maxProxyName = 255

// errProxyName refuses a client whose identity the server could misread.
var errProxyName = errors.New(
	"the common name of the client certificate must be UTF-8 text of at most 255 bytes without NUL")

var oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}

var proxyTLSVersions = map[uint16]string{tls.VersionTLS12: "TLSv1.2", tls.VersionTLS13: "TLSv1.3"}

// proxyCiphers holds OpenSSL's names for the TLS 1.2 suites, which receivers of the header expect. Go and OpenSSL
// use the same names for the TLS 1.3 suites.
var proxyCiphers = map[uint16]string{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:       "ECDHE-ECDSA-AES128-GCM-SHA256",
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:       "ECDHE-ECDSA-AES256-GCM-SHA384",
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305",
	tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256:         "ECDHE-RSA-AES128-GCM-SHA256",
	tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:         "ECDHE-RSA-AES256-GCM-SHA384",
	tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256:   "ECDHE-RSA-CHACHA20-POLY1305",
}

// proxySignatures are OpenSSL's names of the algorithms that certificates are signed with.
var proxySignatures = map[x509.SignatureAlgorithm]string{
	x509.SHA256WithRSA:    "RSA-SHA256",
	x509.SHA384WithRSA:    "RSA-SHA384",
	x509.SHA512WithRSA:    "RSA-SHA512",
	x509.SHA256WithRSAPSS: "RSASSA-PSS",
	x509.SHA384WithRSAPSS: "RSASSA-PSS",
	x509.SHA512WithRSAPSS: "RSASSA-PSS",
	x509.ECDSAWithSHA256:  "ecdsa-with-SHA256",
	x509.ECDSAWithSHA384:  "ecdsa-with-SHA384",
	x509.ECDSAWithSHA512:  "ecdsa-with-SHA512",
	x509.PureEd25519:      "ED25519",
}

// tlsProxyHeader returns the PROXY header of a connection whose TLS ends here. leaf is the
// server's certificate and may be nil.
func tlsProxyHeader(client, server netip.AddrPort, state *tls.ConnectionState, leaf *x509.Certificate) ([]byte, error) {
	tlvs := appendTLV(nil, proxyproto.PP2_TYPE_ALPN, state.NegotiatedProtocol)
	if validProxyName(state.ServerName) {
		tlvs = appendTLV(tlvs, proxyproto.PP2_TYPE_AUTHORITY, state.ServerName)
	}
	ssl, err := sslTLV(state, leaf)
	if err != nil {
		return nil, err
	}
	header := relay.TCPProxyHeader(client, server)
	if err := header.SetTLVs(append(tlvs, ssl)); err != nil {
		return nil, err
	}
	return header.Format()
}

// sslTLV describes the TLS session and the client's identity.
func sslTLV(state *tls.ConnectionState, leaf *x509.Certificate) (proxyproto.TLV, error) {
	ssl := tlvparse.PP2SSL{Client: tlvparse.PP2_BITFIELD_CLIENT_SSL}
	if len(state.VerifiedChains) == 0 {
		ssl.Verify = 1 // Only zero means that a certificate was verified.
	}
	ssl.TLV = appendTLV(nil, proxyproto.PP2_SUBTYPE_SSL_VERSION, proxyTLSVersions[state.Version])
	if len(state.PeerCertificates) > 0 {
		ssl.Client |= tlvparse.PP2_BITFIELD_CLIENT_CERT_SESS
		if !state.DidResume {
			ssl.Client |= tlvparse.PP2_BITFIELD_CLIENT_CERT_CONN
		}
		name, ok := firstCommonName(state.PeerCertificates[0])
		if !ok || !validProxyName(name) {
			return proxyproto.TLV{}, errProxyName
		}
		ssl.TLV = appendTLV(ssl.TLV, proxyproto.PP2_SUBTYPE_SSL_CN, name)
	}
	cipher := cmp.Or(proxyCiphers[state.CipherSuite], tls.CipherSuiteName(state.CipherSuite))
	ssl.TLV = appendTLV(ssl.TLV, proxyproto.PP2_SUBTYPE_SSL_CIPHER, cipher)
	if leaf != nil {
		ssl.TLV = appendTLV(ssl.TLV, proxyproto.PP2_SUBTYPE_SSL_SIG_ALG, proxySignatures[leaf.SignatureAlgorithm])
		ssl.TLV = appendTLV(ssl.TLV, proxyproto.PP2_SUBTYPE_SSL_KEY_ALG, proxyKey(leaf.PublicKey))
	}
	return ssl.Marshal()
}

// firstCommonName returns the name that mosquitto would use as the client's identity, whereas
// Subject.CommonName is the last of several. It reports false if the name is not a string.
func firstCommonName(c *x509.Certificate) (name string, ok bool) {
	for _, attribute := range c.Subject.Names {
		if attribute.Type.Equal(oidCommonName) {
			name, ok = attribute.Value.(string)
			return name, ok
		}
	}
	return "", true
}

// validProxyName reports whether a name can be passed on safely. A server written in C would
// cut it at a NUL, and the remainder could be another user's name.
func validProxyName(name string) bool {
	return len(name) <= maxProxyName && utf8.ValidString(name) && !strings.ContainsRune(name, 0)
}

// proxyKey names a public key's algorithm and its length in bits, as HAProxy does.
func proxyKey(public crypto.PublicKey) string {
	switch key := public.(type) {
	case *rsa.PublicKey:
		return fmt.Sprintf("RSA%d", key.N.BitLen())
	case *ecdsa.PublicKey:
		return fmt.Sprintf("EC%d", key.Curve.Params().BitSize)
	case ed25519.PublicKey:
		return "ED25519"
	}
	return ""
}

// appendTLV appends a value unless it is empty.
func appendTLV(dst []proxyproto.TLV, kind proxyproto.PP2Type, value string) []proxyproto.TLV {
	if value == "" {
		return dst
	}
	return append(dst, proxyproto.TLV{Type: kind, Value: []byte(value)})
}
