package tcpsegment

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

func TestPromptAnswersNoSYN(t *testing.T) {
	from, to := netip.MustParseAddrPort("192.0.2.2:1883"), netip.MustParseAddrPort("10.1.0.10:4000")
	syn := header.TCP(AppendSYN(nil, to, from, false)[header.IPv4MinimumSize:])
	prompt := header.TCP(AppendSYN(nil, from, to, true)[header.IPv4MinimumSize:])
	if acked := prompt.AckNumber(); acked == 0 || acked == syn.SequenceNumber()+1 {
		t.Errorf("connection tracking can take the acknowledgement number %#x for the answer to a SYN", acked)
	}
}
