//go:build linux

package tun

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// Package netlink sends a rule's protocol as four bytes in the host's order, but the kernel reads only the first.
// Only a big-endian host can fail this test, so make check STEP=test-cross runs it on one.
func TestKernelGetsTheRulesProtocol(t *testing.T) {
	rule := bypass{}.rules(Exemption{Proto: unix.IPPROTO_UDP, Remote: netip.MustParseAddrPort("192.0.2.2:4747")})[0]
	sent := binary.NativeEndian.AppendUint32(nil, uint32(rule.IPProto))
	if sent[0] != unix.IPPROTO_UDP {
		t.Errorf("FRA_IP_PROTO is % x, so the kernel reads protocol %d instead of %d", sent, sent[0], unix.IPPROTO_UDP)
	}
}
