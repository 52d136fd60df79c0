package parsers_test

import (
	"strings"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/parsertest"
)

// skipped returns how many bytes of a flow's segments count as PROXY headers, and the client that those name.
func skipped(segments ...string) (n int, client uint32) {
	var st parsers.Stream
	for _, s := range segments {
		_, rest := st.SkipProxyHeader(nil, []byte(s))
		n += len(s) - len(rest)
	}
	return n, st.ProxiedClient()
}

func TestProxyHeaderIsSkippedWhereverItIsCut(t *testing.T) {
	for i, header := range parsertest.ProxyHeaders(1) {
		_, want := skipped(header)
		if _, other := skipped(parsertest.ProxyHeaders(2)[i]); other == want {
			t.Errorf("%q: another client has the same hash", header)
		}
		otherPort := strings.NewReplacer("50001", "999", "\xc3\x51", "\x01\x02").Replace(header)
		if _, got := skipped(otherPort); got != want {
			t.Errorf("%q: the client's port changes its hash", header)
		}

		for cut := range len(header) + 1 {
			if n, client := skipped(header[:cut], header[cut:]+"PING\r\n", header); n != len(header) || client != want {
				t.Fatalf("%q, cut at %d: %d bytes are skipped for client %x, want %d for %x", header, cut, n, client, len(header), want)
			}
		}
	}
}

func TestBoundsOfAProxyHeader(t *testing.T) {
	const signature = "\r\n\r\n\x00\r\nQUIT\n"
	line := func(n int) string { return "PROXY " + strings.Repeat("a", n-len("PROXY \r\n")) + "\r\n" }
	for start, want := range map[string]int{
		"PROXY UNKNOWN\r\n":            15,
		line(107):                      107,
		line(108):                      0,
		signature + "\x20\x00\x00\x00": 16,
		signature + "\x21\x31\xff\xff" + strings.Repeat("a", 65535): 16 + 65535,
		signature + "\x31\x11\x00\x00":                              0,
		"\r\n\r\nCONNECT\n":                                         0,
		"PUB a 1\r\n":                                               0,
	} {
		if n, _ := skipped(start + "\x10\x00"); n != want {
			t.Errorf("%.40q: %d bytes are skipped, want %d", start, n, want)
		}
	}
}

// A cut never makes a header shorter.
func FuzzProxyHeader(f *testing.F) {
	for _, header := range parsertest.ProxyHeaders(1) {
		f.Add(header[:7], header[7:]+"PING\r\n")
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		whole, want := skipped(first + second)
		if n, client := skipped(first, second); n < whole || client != want {
			t.Fatalf("%d bytes are skipped for client %x, but %d for %x without the cut", n, client, whole, want)
		}
	})
}
