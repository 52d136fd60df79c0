package conncore

import (
	"strings"
	"testing"
)

func TestOpening(t *testing.T) {
	const proxyHeader = "PROXY TCP4 10.1.0.7 10.2.0.10 40000 8883\r\n"
	hello := packets["HELLO"]
	for sent, want := range map[string]bool{
		"":                       true,
		hello[:recordStartLen-1]: true,
		hello:                    true,
		"\x16\x03\x00":           true,
		"\x16\x03\x04":           true,
		"\x16\x03\x05":           false,
		"\x16\x02\xff":           false,
		"PING\r\n":               false,
		proxyHeader:              false,
		proxyHeader + hello:      true,
		strings.Repeat("x", maxPreamble-recordStartLen) + hello:   true,
		strings.Repeat("x", maxPreamble-recordStartLen+1) + hello: false,
	} {
		for cut := range len(sent) + 1 {
			var o opening
			o.scan([]byte(sent[:cut]))
			o.scan([]byte(sent[cut:]))
			if o.mayBeTLS() != want {
				t.Fatalf("%.60q, cut after %d bytes: got %v", sent, cut, !want)
			}
		}
	}
}

func TestFeedToASilentClientIsNotTLS(t *testing.T) {
	var o opening
	o.countBanner(maxPreamble - 1)
	if !o.mayBeTLS() {
		t.Error("a banner rules out TLS")
	}
	o.countBanner(1)
	if o.mayBeTLS() {
		t.Error("a feed is taken for a banner")
	}
	o.scan([]byte(packets["HELLO"]))
	if !o.mayBeTLS() {
		t.Error("a handshake after a long banner is missed")
	}
}

func TestTLSIsClosedOnlyByItsHosts(t *testing.T) {
	const handshake = `
		0s client sends HELLO
		100ms broker gets HELLO`
	for name, script := range map[string]string{
		"the site stops": handshake + `
			1s client sends BYTES
			1s client loses its gateway
			1.1s broker gets BYTES
			1.25s client gets RESET
			1.35s broker gets RESET`,
		"the hub stops": handshake + `
			1s broker sends BYTES
			1s broker loses its gateway
			1.1s client gets BYTES
			1.25s broker gets RESET
			1.35s client gets RESET`,
		"the hub stops before the ClientHello arrives": `
			0s client connects
			1s client sends HELLO
			1s broker loses its gateway
			1.1s client gets RESET
			1.1s broker gets HELLO
			1.35s broker gets RESET`,
		"the site stops before the client has sent it": `
			0s client connects
			1s client loses its gateway
			1.1s broker gets RESET
			1.25s client gets RESET`,
		"TLS starts after other bytes": opaque + `
			1s client sends HELLO
			1.1s broker gets HELLO
			2s broker loses its gateway
			2.1s client gets RESET
			2.25s broker gets RESET`,
		"a paused reader gets its bytes before the reset": handshake + `
			1s client pauses
			1s broker sends BYTES
			1s broker loses its gateway
			1.25s broker gets RESET
			1m0s client resumes
			1m0s client gets BYTES
			1m0s client gets RESET`,
		"a host's own close is passed on": handshake + `
			1s broker closes
			1s broker loses its gateway
			1.1s client gets EOF
			1.1s client closes
			1.2s broker gets EOF`,
		"an unknown protocol is closed": opaque + `
			1s broker loses its gateway
			1s broker gets EOF
			1.1s client gets EOF`,
		"a close after a flush is the host's": handshake + `
			2s broker flushes
			2s broker closes
			2.1s client gets EOF`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, 0, script) })
	}
}
