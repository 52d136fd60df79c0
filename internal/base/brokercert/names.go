package brokercert

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// CheckNames returns an error if a certificate is valid for anything but the given hosts, which are names or
// addresses. A signature with its key would then be valid for that too.
func CheckNames(leaf *x509.Certificate, hosts []string) error {
	const maxName = 253 // RFC 1035 section 2.3.4.
	for _, name := range namesOf(leaf) {
		isListed := slices.ContainsFunc(hosts, func(host string) bool { return isSameHost(host, name) })
		if !isListed {
			return fmt.Errorf("the certificate is also valid for %.*q", maxName, name)
		}
	}
	return nil
}

// namesOf returns what a client may accept a certificate for. The common name counts only if there is no DNS name
// or address (RFC 2818 section 3.1).
func namesOf(leaf *x509.Certificate) []string {
	names := slices.Clone(leaf.DNSNames)
	for _, address := range leaf.IPAddresses {
		names = append(names, address.String())
	}
	if len(names) == 0 && leaf.Subject.CommonName != "" {
		names = append(names, leaf.Subject.CommonName)
	}
	for _, uri := range leaf.URIs {
		names = append(names, uri.String())
	}
	return names
}

func isSameHost(a, b string) bool {
	first, firstErr := netip.ParseAddr(a)
	second, secondErr := netip.ParseAddr(b)
	if firstErr == nil && secondErr == nil {
		return first.Unmap() == second.Unmap()
	}
	return strings.EqualFold(strings.TrimSuffix(a, "."), strings.TrimSuffix(b, "."))
}
