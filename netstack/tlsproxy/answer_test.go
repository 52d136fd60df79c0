package tlsproxy

import (
	"crypto/tls"
	"slices"
	"testing"
)

func TestCheapCurves(t *testing.T) {
	type curves = []tls.CurveID
	for _, c := range []struct {
		version       uint16
		offered, want curves
	}{
		{tls.VersionTLS12, curves{tls.CurveP521, tls.CurveP384, tls.CurveP256}, curves{tls.X25519, tls.CurveP256}},
		{tls.VersionTLS12, curves{tls.CurveP521, tls.CurveP384}, curves{tls.CurveP384}},
		{tls.VersionTLS12, curves{tls.CurveP521}, nil},
		{tls.VersionTLS13, curves{tls.CurveP521, tls.CurveP256}, nil},
	} {
		hello := tls.ClientHelloInfo{SupportedVersions: []uint16{c.version}, SupportedCurves: c.offered}
		if got := CheapCurves(hello); !slices.Equal(got, c.want) {
			t.Errorf("%s with %v: got %v, want %v", tls.VersionName(c.version), c.offered, got, c.want)
		}
	}
}
