package advice

import (
	"net/netip"
	"testing"

	"sheaf/parsers"
	"sheaf/tunnel"
)

func TestCiphertextFollowsTheBusiestServer(t *testing.T) {
	upload := func(host byte) parsers.FlowKey {
		return parsers.FlowKey{Src: [16]byte{10, 1, 0, 7}, Dst: [16]byte{10, 2, 0, host}, SrcPort: 40000, DstPort: 8883, Version: 4}
	}
	var c Ciphertext
	want := func(step, server string, isHere bool, unbroken uint64) {
		t.Helper()
		if c.Server != netip.MustParseAddrPort(server) || c.IsHere != isHere || c.Unbroken != unbroken {
			t.Errorf("%s: got %+v", step, c)
		}
	}
	c.add(tunnel.Sent, &Frame{encrypted: 1, encryptedFlow: upload(1)})
	c.add(tunnel.Sent, &Frame{encrypted: 2 * maxLead, encryptedFlow: upload(1)})
	c.add(tunnel.Received, &Frame{encrypted: maxLead, encryptedFlow: upload(2)})
	want("at the lead", "10.2.0.1:8883", false, 2*maxLead+1)
	c.add(tunnel.Received, &Frame{encrypted: 1, encryptedFlow: upload(2)})
	want("past the lead", "10.2.0.2:8883", true, 1)
	c.add(tunnel.Received, &Frame{decryptedFlow: upload(1)})
	want("another is decrypted", "10.2.0.2:8883", true, 1)
	c.add(tunnel.Received, &Frame{decryptedFlow: upload(2)})
	want("it is decrypted", "10.2.0.2:8883", true, 0)
	if c.Bytes != 3*maxLead+2 {
		t.Errorf("counted %d bytes", c.Bytes)
	}
}
