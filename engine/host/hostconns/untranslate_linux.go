package hostconns

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// beLiberal is IP_CT_TCP_FLAG_BE_LIBERAL, which turns off the check of sequence numbers.
	beLiberal = 0x08
	// statusReplied is IPS_CONFIRMED and IPS_SEEN_REPLY.
	statusReplied = 0x08 | 0x02
	// untranslatedTimeout is how many seconds an entry from Track lasts without a packet.
	untranslatedTimeout = 10
)

// Untranslate gives a connection an entry without NAT, in place of any that the kernel has. The client can then exchange
// packets over another interface, and a firewall still takes them for part of an established connection. With a
// masqueraded entry, the kernel would drop the client's first such packet. It needs ctnetlink and CAP_NET_ADMIN.
func Untranslate(c Conn) error {
	if err := Untrack(c); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return Track(c)
}

// Track adds a short-lived entry without NAT for an established connection. It needs ctnetlink and CAP_NET_ADMIN.
func Track(c Conn) error {
	info := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_PROTOINFO, nil)
	tcp := info.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_PROTOINFO_TCP, nil)
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{nl.TCP_CONNTRACK_ESTABLISHED})
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{beLiberal, beLiberal})
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, []byte{beLiberal, beLiberal})
	create := newRequest(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_ACK|unix.NLM_F_CREATE|unix.NLM_F_EXCL, c)
	create.AddData(newTuple(nl.CTA_TUPLE_REPLY, c.Server, c.Client))
	create.AddData(nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(untranslatedTimeout)))
	create.AddData(info)
	if _, err := create.Execute(unix.NETLINK_NETFILTER, 0); err != nil {
		return err
	}

	// A reset deletes an entry that has seen no reply, and a firewall would then drop the answer to that reset.
	// Kernels differ in the status that they accept for a new entry, so it is set afterwards.
	update := newRequest(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_ACK, c)
	update.AddData(nl.NewRtAttr(nl.CTA_STATUS, nl.BEUint32Attr(statusReplied)))
	_, _ = update.Execute(unix.NETLINK_NETFILTER, 0) // The entry serves its other purposes without the status.
	return nil
}

// Untrack removes the kernel's entry for a connection, so that the NAT rules apply to its next packet as to a first
// one. It needs ctnetlink and CAP_NET_ADMIN.
func Untrack(c Conn) error {
	if !IsTracking() {
		return ErrNotTracking
	}
	_, err := newRequest(nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK, c).Execute(unix.NETLINK_NETFILTER, 0)
	return err
}

// newRequest returns a request of ctnetlink that names a connection.
func newRequest(operation, flags int, c Conn) *nl.NetlinkRequest {
	family := uint8(unix.AF_INET6)
	if c.Client.Addr().Is4() {
		family = unix.AF_INET
	}
	r := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|operation, flags)
	r.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: nl.NFNETLINK_V0})
	r.AddData(newTuple(nl.CTA_TUPLE_ORIG, c.Client, c.Server))
	return r
}

func newTuple(kind int, src, dst netip.AddrPort) *nl.RtAttr {
	srcKind, dstKind := nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	if src.Addr().Is4() {
		srcKind, dstKind = nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
	}
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|kind, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(srcKind, src.Addr().AsSlice())
	addresses.AddRtAttr(dstKind, dst.Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(src.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(dst.Port()))
	return tuple
}
