package tlsproxy

import (
	"crypto/tls"
	"slices"
)

// These are what crypto/tls supports in TLS 1.3, for which [tls.ClientHelloInfo.SupportsCertificate] checks neither.
var (
	suites13 = []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256}
	curves13 = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
)

// CanAnswer reports whether the gateway shares a version, a cipher suite and a signature scheme with a client.
func CanAnswer(hello tls.ClientHelloInfo, certificate *tls.Certificate) bool {
	hello.ServerName = ""
	if hello.SupportsCertificate(certificate) != nil {
		return false
	}
	return !slices.Contains(hello.SupportedVersions, tls.VersionTLS13) ||
		(intersect(hello.CipherSuites, suites13) && intersect(hello.SupportedCurves, curves13))
}

// curvesByCost groups the curves of TLS 1.2. On a 32-bit router, P-521 costs over ten times as much as P-256.
var curvesByCost = [][]tls.CurveID{{tls.X25519, tls.CurveP256}, {tls.CurveP384}}

// CheapCurves returns the curves to allow a client, or nil for all. In TLS 1.2, crypto/tls takes the client's first
// one, and mbedTLS 2 lists the largest first. In TLS 1.3, any other than the client's choice would cost a round trip.
func CheapCurves(hello tls.ClientHelloInfo) []tls.CurveID {
	if slices.Contains(hello.SupportedVersions, tls.VersionTLS13) {
		return nil
	}
	for _, group := range curvesByCost {
		if intersect(hello.SupportedCurves, group) {
			return group
		}
	}
	return nil
}

func intersect[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(v T) bool { return slices.Contains(b, v) })
}

// ChainFits reports whether the certificates fit into a record of the given size. crypto/tls does not
// fragment its handshake to suit a client.
func ChainFits(chain [][]byte, limit int) bool {
	// RFC 8446 section 4.4.2.
	const (
		messageOverhead = 8
		entryOverhead   = 5
	)
	size := messageOverhead
	for _, der := range chain {
		size += entryOverhead + len(der)
	}
	return size <= limit
}
