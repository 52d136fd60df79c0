package brokercert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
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

// namesOf returns what any common TLS client may accept a certificate for.
func namesOf(leaf *x509.Certificate) []string {
	names := slices.Clone(leaf.DNSNames)
	for _, address := range leaf.IPAddresses {
		names = append(names, address.String())
	}
	for _, uri := range leaf.URIs {
		names = append(names, uri.String())
	}
	// Some releases of mbedTLS compare the host with alternative names of every type.
	for _, mailbox := range leaf.EmailAddresses {
		if !strings.Contains(mailbox, "@") {
			names = append(names, mailbox)
		}
	}
	// Only a DNS name makes every client ignore the common name (RFC 2818 section 3.1). OpenSSL, Python, Java and
	// libmosquitto use it beside an address.
	if len(leaf.DNSNames) > 0 {
		return names
	}
	for _, name := range commonNames(leaf.Subject) {
		describesAddress := len(leaf.IPAddresses) > 0 && isDescription(name)
		if name != "" && !describesAddress {
			names = append(names, name)
		}
	}
	return names
}

// commonNames returns all common names of a subject. OpenSSL and mbedTLS try each, and crypto/x509 keeps the last.
func commonNames(subject pkix.Name) []string {
	commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
	names := []string{subject.CommonName}
	for _, attribute := range subject.Names {
		if attribute.Type.Equal(commonName) {
			names = append(names, fmt.Sprint(attribute.Value))
		}
	}
	return names
}

// isDescription reports whether a common name has several words, as no host's name does. A client that is written
// in C may stop reading at a NUL.
func isDescription(name string) bool {
	name, _, _ = strings.Cut(name, "\x00")
	return len(strings.Fields(name)) > 1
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
