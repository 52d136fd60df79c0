package brokercert

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
)

func TestCheckNames(t *testing.T) {
	hosts := []string{"mqtt.example.net"}
	servers := []string{"mqtt.example.net:8883", "192.0.2.3:8883", "[2001:db8::1]:8883"}
	other := pkix.Name{CommonName: "broker"}
	for name, c := range map[string]struct {
		leaf     x509.Certificate
		isNarrow bool
	}{
		"the name":                   {x509.Certificate{DNSNames: []string{"MQTT.example.net."}}, true},
		"its addresses":              {x509.Certificate{IPAddresses: []net.IP{net.ParseIP("192.0.2.3"), net.ParseIP("2001:db8:0::1")}}, true},
		"an ignored common name":     {x509.Certificate{Subject: other, DNSNames: hosts}, true},
		"only the right common name": {x509.Certificate{Subject: pkix.Name{CommonName: hosts[0]}}, true},
		"only another common name":   {x509.Certificate{Subject: other}, false},
		"a wildcard":                 {x509.Certificate{DNSNames: []string{"*.example.net"}}, false},
		"a further name":             {x509.Certificate{DNSNames: []string{hosts[0], "www.example.net"}}, false},
		"a further address":          {x509.Certificate{DNSNames: hosts, IPAddresses: []net.IP{net.ParseIP("192.0.2.4")}}, false},
		"a URI":                      {x509.Certificate{DNSNames: hosts, URIs: []*url.URL{{Scheme: "spiffe", Host: "example.net"}}}, false},
	} {
		if err := CheckNames(&c.leaf, servers, nil); (err == nil) != c.isNarrow {
			t.Errorf("%s: CheckNames gives %v, want success: %v", name, err, c.isNarrow)
		}
	}
}

// The certificates are encoded and parsed, because crypto/x509 fills in a subject differently than a literal does.
func TestCheckNamesCountsWhatClientsAccept(t *testing.T) {
	const own, other = "mqtt.example.net", "www.example.net"
	servers, address := []string{own + ":8883", "192.0.2.3:8883"}, []net.IP{net.ParseIP("192.0.2.3")}
	key := certtest.NewKey(t)
	for name, c := range map[string]struct {
		commonNames []string
		leaf        x509.Certificate
		further     string
	}{
		"a common name beside an address":  {[]string{other}, x509.Certificate{IPAddresses: address}, other},
		"a single label beside an address": {[]string{"broker"}, x509.Certificate{IPAddresses: address}, "broker"},
		"a wildcard beside an address":     {[]string{"*.example.net"}, x509.Certificate{IPAddresses: address}, "*.example.net"},
		"another address as a common name": {[]string{"192.0.2.4"}, x509.Certificate{IPAddresses: address}, "192.0.2.4"},
		"the adopted name and address":     {[]string{own, "192.0.2.3"}, x509.Certificate{IPAddresses: address}, ""},
		"a description beside an address":  {[]string{"Plant Broker"}, x509.Certificate{IPAddresses: address}, ""},
		"only a description":               {[]string{"Plant Broker"}, x509.Certificate{}, "Plant Broker"},
		"a name before a NUL":              {[]string{other + "\x00 x"}, x509.Certificate{IPAddresses: address}, other},
		"the first of two common names":    {[]string{other, own}, x509.Certificate{}, other},
		"the second of three":              {[]string{own, other, own}, x509.Certificate{IPAddresses: address}, other},
		"common names beside a DNS name":   {[]string{other, "broker"}, x509.Certificate{DNSNames: []string{own}}, ""},
		"a common name beside a mailbox":   {[]string{other}, x509.Certificate{EmailAddresses: []string{"ops@example.net"}}, other},
		"a mailbox":                        {nil, x509.Certificate{IPAddresses: address, EmailAddresses: []string{"ops@example.net"}}, ""},
		"a host in the place of a mailbox": {nil, x509.Certificate{DNSNames: []string{own}, EmailAddresses: []string{other}}, other},
	} {
		for _, value := range c.commonNames {
			attribute := pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: value}
			c.leaf.Subject.ExtraNames = append(c.leaf.Subject.ExtraNames, attribute)
		}
		der, err := x509.CreateCertificate(rand.Reader, &c.leaf, &c.leaf, key.Public(), key)
		if err != nil {
			t.Fatalf("%s: creating the certificate: %v", name, err)
		}
		leaf, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatalf("%s: parsing the certificate: %v", name, err)
		}
		err = CheckNames(leaf, servers, nil)
		if (err == nil) != (c.further == "") || err != nil && !strings.Contains(err.Error(), c.further) {
			t.Errorf("%s: %v, want the further name %q", name, err, c.further)
		}
	}
}

// crypto/x509 does not decode these types of string, but OpenSSL and mbedTLS may compare them with a host's name.
func TestUndecodedCommonNameCounts(t *testing.T) {
	const visibleString, universalString = 26, 28
	key := certtest.NewKey(t)
	for tag, value := range map[int]string{visibleString: "www.example.net", universalString: "\x00\x00\x00w"} {
		template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP("192.0.2.3")}}
		template.Subject.ExtraNames = []pkix.AttributeTypeAndValue{
			{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}},
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatalf("tag %d: creating the certificate: %v", tag, err)
		}
		leaf, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatalf("tag %d: parsing the certificate: %v", tag, err)
		}

		if CheckNames(leaf, []string{"192.0.2.3:8883"}, nil) == nil {
			t.Errorf("tag %d: the check passes, want the common name to count as a further name", tag)
		}
	}
}

func TestLoopbackNamesDoNotCount(t *testing.T) {
	const own = "mqtt.example.net"
	for name, isLoopback := range map[string]bool{
		"localhost": true, "LocalHost.": true, "broker.localhost": true, "*.localhost": true, "localhost.localdomain": true,
		"ip6-localhost": true, "localhost6.localdomain6": true, "127.0.0.1": true, "127.255.1.1": true, "::1": true,
		"::ffff:127.0.0.1": true, "0.0.0.0": true,

		"localhost.example.net": false, "notlocalhost": false, "*localhost": false, "*.localdomain": false, "broker.local": false,
		"host.docker.internal": false, "127.0.0.1.example.net": false, "www.example.net\x00.localhost": false, "*": false,
		"128.0.0.1": false, "10.0.0.1": false, "169.254.0.1": false, "fe80::1": false,
	} {
		leaves := []x509.Certificate{{DNSNames: []string{own, name}}, {Subject: pkix.Name{CommonName: name}}}
		if address := net.ParseIP(name); address != nil {
			leaves = append(leaves, x509.Certificate{DNSNames: []string{own}, IPAddresses: []net.IP{address}})
		}
		for i := range leaves {
			if err := CheckNames(&leaves[i], []string{own + ":8883"}, nil); (err == nil) != isLoopback {
				t.Errorf("%q in certificate %d: %v", name, i, err)
			}
		}
	}
}

func TestSoleNameCountsAsAdoptedWithItsAddress(t *testing.T) {
	const own = "mqtt.example.net"
	adopted, other := netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("2001:db8::3")
	servers, addresses := []string{"192.0.2.3:8883"}, []net.IP{adopted.AsSlice()}
	for name, c := range map[string]struct {
		leaf     x509.Certificate
		sole     string
		isNarrow bool
	}{
		"one name":                        {x509.Certificate{DNSNames: []string{own}}, own, true},
		"only a common name":              {x509.Certificate{Subject: pkix.Name{CommonName: own}}, own, true},
		"spelled twice, with loopback":    {x509.Certificate{DNSNames: []string{"localhost", "MQTT.example.net.", own}}, own, true},
		"with the adopted address":        {x509.Certificate{DNSNames: []string{own}, IPAddresses: addresses}, own, true},
		"with another address":            {x509.Certificate{DNSNames: []string{own}, IPAddresses: []net.IP{other.AsSlice()}}, own, false},
		"with a web site":                 {x509.Certificate{DNSNames: []string{own, "www.example.net"}}, "", false},
		"with a wildcard":                 {x509.Certificate{DNSNames: []string{own, "*.example.net"}}, "", false},
		"only a wildcard":                 {x509.Certificate{DNSNames: []string{"*.example.net"}}, "", false},
		"a common name beside an address": {x509.Certificate{Subject: pkix.Name{CommonName: own}, IPAddresses: addresses}, "", false},
	} {
		if sole := SoleName(&c.leaf); sole != c.sole {
			t.Errorf("%s: the sole name is %q", name, sole)
		}
		if err := CheckNames(&c.leaf, servers, []netip.Addr{other, adopted}); (err == nil) != c.isNarrow {
			t.Errorf("%s: CheckNames gives %v, want success: %v", name, err, c.isNarrow)
		}
		if CheckNames(&c.leaf, servers, []netip.Addr{other}) == nil {
			t.Errorf("%s: it passes although it resolves to another address", name)
		}
	}
}
