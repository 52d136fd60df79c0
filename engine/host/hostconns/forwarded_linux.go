package hostconns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A packet that the firewall does not forward leaves no trace in connection tracking, and a packet socket would need
// CAP_NET_RAW. However, the kernel looks up the IPsec policy of a packet before the firewall sees it, and records when
// each policy has last matched (ip-xfrm(8)). A watch is a policy that has no effect: it allows its packets without a
// transformation, and yields to any other.

// These describe a struct xfrm_userpolicy_info and a struct xfrm_userpolicy_id, which both begin with a selector.
const (
	selectorSourceBits = 43
	sizeofSelector     = 56
	// policyLifetime is the offset of hard_add_expires_seconds, and policyUsed that of use_time.
	policyLifetime  = 96
	policyUsed      = 144
	policyPriority  = 152
	policyDirection = 160
	sizeofPolicy    = 168
	idDirection     = 60
	sizeofPolicyID  = 64
	// directionForward is XFRM_POLICY_FWD.
	directionForward = 2
)

// The kernel removes a watch after watchSeconds, so a gateway that is killed leaves none for long.
const watchSeconds = 600

var errForeignPolicy = errors.New("the host has an IPsec policy for the same packets")

// LastForwarded returns the Unix time at which the host last tried to forward a TCP packet from a prefix to a server,
// whether or not its firewall then dropped it. The first call begins to watch for such packets, and the result is zero
// until one has come. A packet counts only for the longest prefix that is watched. The error matches
// [errors.ErrUnsupported] without CAP_NET_ADMIN or the kernel's xfrm_user.
func LastForwarded(from netip.Prefix, server netip.AddrPort) (int64, error) {
	selector := newSelector(from, server)
	used, err := readWatch(selector)
	if errors.Is(err, unix.ENOENT) {
		_, err = requestXFRM(nl.XFRM_MSG_NEWPOLICY, newWatch(selector))
	}
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	if err != nil {
		return 0, fmt.Errorf("watching the packets from %v: %w", from, err)
	}
	return used, nil
}

// Unwatch ends the watch of [LastForwarded], if there is one.
func Unwatch(from netip.Prefix, server netip.AddrPort) {
	selector := newSelector(from, server)
	if _, err := readWatch(selector); err == nil {
		_, _ = requestXFRM(nl.XFRM_MSG_DELPOLICY, newPolicyID(selector)) // Otherwise the watch expires.
	}
}

func readWatch(selector []byte) (used int64, err error) {
	replies, err := requestXFRM(nl.XFRM_MSG_GETPOLICY, newPolicyID(selector))
	if err != nil {
		return 0, err
	}
	if len(replies) != 1 || len(replies[0]) <= policyDirection ||
		binary.NativeEndian.Uint32(replies[0][policyPriority:]) != priorityOf(selector) {
		return 0, errForeignPolicy
	}
	return int64(binary.NativeEndian.Uint64(replies[0][policyUsed:])), nil
}

// newSelector returns a struct xfrm_selector.
//
//	0      16     32     34          36     38          40      42           43           44     45
//	daddr  saddr  dport  dport_mask  sport  sport_mask  family  prefixlen_d  prefixlen_s  proto  unused
func newSelector(from netip.Prefix, server netip.AddrPort) []byte {
	family := uint16(unix.AF_INET6)
	if server.Addr().Is4() {
		family = unix.AF_INET
	}
	b := make([]byte, sizeofSelector)
	copy(b, server.Addr().AsSlice())
	copy(b[16:], from.Masked().Addr().AsSlice())
	binary.BigEndian.PutUint16(b[32:], server.Port())
	binary.BigEndian.PutUint16(b[34:], math.MaxUint16)
	binary.NativeEndian.PutUint16(b[40:], family)
	b[42] = byte(server.Addr().BitLen())
	b[selectorSourceBits] = byte(from.Bits())
	b[44] = unix.IPPROTO_TCP
	return b
}

// priorityOf returns a priority that yields to every real policy, and to the watches of longer prefixes.
func priorityOf(selector []byte) uint32 { return math.MaxUint32 - uint32(selector[selectorSourceBits]) }

func newWatch(selector []byte) []byte {
	b := make([]byte, sizeofPolicy)
	copy(b, selector)
	binary.NativeEndian.PutUint64(b[policyLifetime:], watchSeconds)
	binary.NativeEndian.PutUint32(b[policyPriority:], priorityOf(selector))
	b[policyDirection] = directionForward
	// The last four bytes are padding, except on 32-bit x86, which must find an empty attribute there.
	binary.NativeEndian.PutUint16(b[sizeofPolicy-unix.SizeofNlAttr:], unix.SizeofNlAttr)
	return b
}

func newPolicyID(selector []byte) []byte {
	b := make([]byte, sizeofPolicyID)
	copy(b, selector)
	b[idDirection] = directionForward
	return b
}

func requestXFRM(kind int, body []byte) (replies [][]byte, err error) {
	r := nl.NewNetlinkRequest(kind, unix.NLM_F_ACK)
	r.AddRawData(body)
	return r.Execute(unix.NETLINK_XFRM, 0)
}
