package seal

import (
	"bytes"
	"net/netip"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// connPair returns both gateways' state for one connection. up belongs to the client's gateway and down to the
// server's.
func connPair(t *testing.T) (up, down *Conn) {
	t.Helper()
	cfg := Config{Served: func(server netip.AddrPort) bool { return server.Port() == 8883 }}
	key := parsers.FlowKey{Version: 4, Proto: ip.TCP, SrcPort: 40001, DstPort: 8883}
	key.Src[0], key.Dst[0] = 1, 2
	back := key.Reverse()
	up, down = NewTable(cfg, 1).Flow(0, &key), NewTable(cfg, 1).Flow(0, &back)
	if up == nil || down == nil {
		t.Fatal("the connection is not opened")
	}
	return up, down
}

// sendKeys delivers one gateway's pending key entries to the other, and returns them.
func sendKeys(t *testing.T, from, to *Conn) (secrets []byte) {
	t.Helper()
	secrets = from.Secrets()
	if err := to.table.Tell(&from.key, secrets); err != nil {
		t.Fatal(err)
	}
	return secrets
}

// OpenSSL logs the client's traffic secret only after the handshake, by which time the client's gateway has sent
// handshake keys back. That gateway must still receive the traffic secret, but not the keys that it sent itself.
func TestTrafficSecretComesLater(t *testing.T) {
	up, down := connPair(t)
	material := func(n byte) []byte { return bytes.Repeat([]byte{n}, 32) }
	down.suite, down.certificates = 0x1301, true
	down.proof = proofOf(stageHandshake, material(2))
	down.set(stageHandshake, material(2), material(1))
	sendKeys(t, down, up)
	if !up.Out.keys.has(stageHandshake, material(1)) {
		t.Fatal("the client's gateway was not sent the handshake secret")
	}
	up.Out.keys.use(&up.Out, stageHandshake, 0)
	up.Out.sendKeys(up.Out.keys.current)
	sendKeys(t, up, down)
	down.set(stageTraffic, material(4), material(3))
	sendKeys(t, down, up)
	if !up.Out.keys.has(stageTraffic, material(3)) {
		t.Error("the client's gateway was not sent the traffic secret")
	}
	down.keysPending, down.inboundKeys[stageHandshake].sent = true, false
	if secrets := sendKeys(t, down, up); len(secrets) > 0 {
		t.Error("the client's gateway is sent what it sent itself")
	}
}
