package brokercert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"net/url"
	"testing"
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
		if err := CheckNames(&c.leaf, servers); (err == nil) != c.isNarrow {
			t.Errorf("%s: %v", name, err)
		}
	}
}
