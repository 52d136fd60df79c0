package keyless

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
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

// These texts are what pkix.Name.String returns in Go 1.26, which the wire format has adopted.
func TestNameText(t *testing.T) {
	x := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct {
		arcs         []int
		values, want string
	}{
		{
			[]int{3, 5, 6, 7, 8, 9, 10, 11, 17}, `cn|5|DE|l|st|street|o|ou|17`,
			`SERIALNUMBER=5,CN=cn,OU=ou,O=o,POSTALCODE=17,STREET=street,L=l,ST=st,C=DE`,
		},
		{[]int{3, 3, 5, 5, 10, 10}, `a|b|1|2|c|d`, `SERIALNUMBER=2,CN=b,O=c+O=d`},
		{[]int{3, 5, 10}, `||`, `O=`},
		{[]int{3, 10, 11, 7, 8}, ` a|#b|c |a# b| `, `CN=\ a,OU=c\ ,O=\#b,L=a# b,ST=\ `},
		{[]int{3, 10}, `"+,;<>\|=ü&`, `CN=\"\+\,\;\<\>\\,O==ü&`},
		{[]int{12, 4, 42, 1}, `(a+b)?|a&b|ü|`, `2.5.4.1=#1300,2.5.4.42=#0c02c3bc,2.5.4.4=#0c03612662,2.5.4.12=#130628612b62293f`},
		{[]int{12}, x(127), fmt.Sprintf("2.5.4.12=#137f%x", x(127))},
		{[]int{12}, x(128), fmt.Sprintf("2.5.4.12=#138180%x", x(128))},
		{[]int{12}, x(256), fmt.Sprintf("2.5.4.12=#13820100%x", x(256))},
	} {
		var attributes []pkix.AttributeTypeAndValue
		for i, value := range strings.Split(c.values, "|") {
			attributes = append(attributes, pkix.AttributeTypeAndValue{Type: x520(c.arcs[i]), Value: value})
		}
		if got := nameText(parsedName(attributes...)); got != c.want {
			t.Errorf("the attributes %v with the values %s give %s, want %s", c.arcs, c.values, got, c.want)
		}
	}
}

func TestNameTextOfValuesThatAreNoStrings(t *testing.T) {
	const want = "O=Pumps,2.5.4.45=#1300"
	name := parsedName(
		pkix.AttributeTypeAndValue{Type: x520(10), Value: "Pumps"},
		pkix.AttributeTypeAndValue{Type: x520(3), Value: asn1.RawValue{Tag: 28, Bytes: []byte("\x00\x00\x00a")}},
		pkix.AttributeTypeAndValue{Type: x520(45), Value: asn1.BitString{Bytes: []byte{1}, BitLength: 8}},
	)
	if got := nameText(name); got != want {
		t.Errorf("the text is %s, want %s", got, want)
	}
}
