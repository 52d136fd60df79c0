package brokercert

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// CheckNames returns an error if a certificate is valid for anything but the hosts of the given servers, each of
// which is HOST:PORT. A signature with its key would then be valid for that too.
func CheckNames(leaf *x509.Certificate, servers []string) error {
	const maxName = 253 // RFC 1035 section 2.3.4.
	for _, name := range namesOf(leaf) {
		isListed := slices.ContainsFunc(servers, func(server string) bool { return hasHost(server, name) })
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

func hasHost(server, name string) bool {
	host, _, _ := net.SplitHostPort(server) // An invalid server has no host.
	first, firstErr := netip.ParseAddr(host)
	second, secondErr := netip.ParseAddr(name)
	if firstErr == nil && secondErr == nil {
		return first.Unmap() == second.Unmap()
	}
	return strings.EqualFold(strings.TrimSuffix(host, "."), strings.TrimSuffix(name, "."))
}
