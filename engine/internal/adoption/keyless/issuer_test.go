package keyless

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

var (
	emailAddress    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	domainComponent = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
)

func x520(arc int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{2, 5, 4, arc} }

// parsedName returns a name as crypto/x509 fills it from a certificate.
func parsedName(attributes ...pkix.AttributeTypeAndValue) (name pkix.Name) {
	name.FillFromRDNSequence(&pkix.RDNSequence{attributes})
	return name
}

// These vectors are part of the wire format, and must never change.
func TestIssuerIDVectors(t *testing.T) {
	for _, c := range []struct {
		name     pkix.Name
		text, id string
	}{
		{
			parsedName(pkix.AttributeTypeAndValue{Type: x520(3), Value: "devices"}, pkix.AttributeTypeAndValue{Type: emailAddress, Value: "pki@example.net"}),
			"CN=devices,1.2.840.113549.1.9.1=#0c0f706b69406578616d706c652e6e6574", "569473c5",
		},
		{
			parsedName(
				pkix.AttributeTypeAndValue{Type: domainComponent, Value: "net"}, pkix.AttributeTypeAndValue{Type: x520(12), Value: "a*"},
				pkix.AttributeTypeAndValue{Type: x520(11), Value: "#1 "}, pkix.AttributeTypeAndValue{Type: x520(11), Value: "Süd"},
				pkix.AttributeTypeAndValue{Type: x520(10), Value: "Pumps, Inc."}, pkix.AttributeTypeAndValue{Type: x520(6), Value: "DE"},
			),
			`OU=\#1\ +OU=Süd,O=Pumps\, Inc.,C=DE,2.5.4.12=#0c02612a,0.9.2342.19200300.100.1.25=#13036e6574`, "3317f30e",
		},
	} {
		if text, id := nameText(c.name), fmt.Sprintf("%x", IssuerID(c.name)); text != c.text || id != c.id {
			t.Errorf("got %s with the ID %s, want %s with %s", text, id, c.text, c.id)
		}
	}
}

// The released gateways use the text of Go 1.26.
func FuzzNameText(f *testing.F) {
	if !strings.HasPrefix(runtime.Version(), "go1.26") {
		f.Skip("the reference is the name's text in Go 1.26")
	}
	f.Add([]byte{3, 5, 6, 7, 8, 9, 10, 11, 17, 3, 12, 4}, ` a|#b|c |"+,;<>\|=|ü|a&b|`+strings.Repeat("x", 200))
	f.Add([]byte{3, 10, 1, 1, 1}, "||"+strings.Repeat("x", 128)+"|(a+b)?")
	f.Fuzz(func(t *testing.T, arcs []byte, text string) {
		values := strings.Split(strings.ToValidUTF8(text, ""), "|")
		var attributes []pkix.AttributeTypeAndValue
		for i, arc := range arcs {
			attributes = append(attributes, pkix.AttributeTypeAndValue{Type: x520(int(arc)), Value: values[i%len(values)]})
		}
		name := parsedName(attributes...)
		if got := nameText(name); got != name.String() {
			t.Errorf("got %s, want %s", got, name)
		}
	})
}
