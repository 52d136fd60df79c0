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
// which is HOST:PORT. A signature with its key would then be valid for that too. Loopback names do not count, and
// neither does the [SoleName] if one of its addresses, which the caller has looked up, is that of a server.
func CheckNames(leaf *x509.Certificate, servers []string, soleAddresses []netip.Addr) error {
	const maxName = 253 // RFC 1035 section 2.3.4.
	isListed := func(name string) bool {
		return slices.ContainsFunc(servers, func(server string) bool { return hasHost(server, name) })
	}
	var adoptedName string
	if slices.ContainsFunc(soleAddresses, func(a netip.Addr) bool { return isListed(a.String()) }) {
		adoptedName = SoleName(leaf)
	}
	for _, name := range namesOf(leaf) {
		isAdopted := isListed(name) || (adoptedName != "" && hostName(name) == adoptedName)
		if !isAdopted && !isLoopback(name) {
			return fmt.Errorf("the certificate is also valid for %.*q", maxName, name)
		}
	}
	return nil
}

// SoleName returns a certificate's host name if it has exactly one besides loopback names, or else "". That must be the
// name that the devices dial. Of several names with one address, some may be those of a web site on the same host.
func SoleName(leaf *x509.Certificate) (sole string) {
	if len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) > 0 {
		// It was issued for the addresses, whatever its common name is.
		return ""
	}
	for _, name := range namesOf(leaf) {
		if _, err := netip.ParseAddr(name); err == nil || isLoopback(name) {
			continue
		}
		host := hostName(name)
		if host == "" || (sole != "" && host != sole) {
			return ""
		}
		sole = host
	}
	return sole
}

// hostName returns the standard spelling of a host name, or "" for anything else, such as a wildcard.
func hostName(name string) string {
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
		return ""
	}
	return name
}

// loopbackNames has the names that the hosts files of Linux distributions give to the loopback addresses.
var loopbackNames = []string{
	"localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback", "ipv6-localhost", "ipv6-loopback",
	"localhost4", "localhost4.localdomain4", "localhost6", "localhost6.localdomain6",
}

// isLoopback reports whether a client that dials a name means its own host, so that no site can attract it. A name
// that merely resolves to a loopback address does not count, because a site's router answers its devices' look-ups.
func isLoopback(name string) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return a.Unmap().IsLoopback() || a.Unmap().IsUnspecified()
	}
	// RFC 6761 section 6.3.
	isBelowLocalhost := strings.HasSuffix(hostName(strings.TrimPrefix(name, "*")), ".localhost")
	return isBelowLocalhost || slices.Contains(loopbackNames, hostName(name))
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

// undecodedName stands for a common name of a type that crypto/x509 does not decode, such as a UniversalString. Other
// libraries may read any host's name in it, so this text is neither a host name nor a description.
const undecodedName = "<undecoded>"

// commonNames returns all common names of a subject. OpenSSL and mbedTLS try each, and crypto/x509 keeps the last.
func commonNames(subject pkix.Name) []string {
	commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
	names := []string{subject.CommonName}
	for _, attribute := range subject.Names {
		if !attribute.Type.Equal(commonName) {
			continue
		}
		name, isDecoded := attribute.Value.(string)
		if !isDecoded {
			name = undecodedName
		}
		names = append(names, name)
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
