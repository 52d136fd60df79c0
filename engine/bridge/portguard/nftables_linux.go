package portguard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	chainName = "output"
	// These are the verdicts NF_DROP and NF_ACCEPT.
	drop   = 0
	accept = 1
	// These are the offsets of fields in the IPv4 and TCP headers.
	sourceAddressOffset = 12
	sourcePortOffset    = 0
	flagsOffset         = 13
	flagSYN             = 2
)

// Reserve gives a port to a user and to root. It replaces an earlier reservation in one step.
func Reserve(port uint16, uid int) error {
	table := text(unix.NFTA_TABLE_NAME, TableName(port))
	err := transact(
		message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, table), // Only a table that exists can be deleted.
		message(unix.NFT_MSG_DELTABLE, 0, table),
		message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, table),
		message(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE,
			text(unix.NFTA_CHAIN_TABLE, TableName(port)),
			text(unix.NFTA_CHAIN_NAME, chainName),
			text(unix.NFTA_CHAIN_TYPE, "filter"),
			nest(unix.NFTA_CHAIN_HOOK,
				number(unix.NFTA_HOOK_HOOKNUM, unix.NF_INET_LOCAL_OUT), number(unix.NFTA_HOOK_PRIORITY, 0))),
		handshakeRule(port, accept, sentBy(uid)...),
		handshakeRule(port, accept, sentBy(0)...),
		handshakeRule(port, drop), // A SYN cookie has no socket, and so no user.
	)
	if err != nil {
		return fmt.Errorf("adding the table %s to nftables: %w", TableName(port), err)
	}
	return nil
}

// Release ends the reservation of a port, if there is one.
func Release(port uint16) error {
	err := transact(message(unix.NFT_MSG_DELTABLE, 0, text(unix.NFTA_TABLE_NAME, TableName(port))))
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// IsReserved reports whether a port has a reservation.
func IsReserved(port uint16) (bool, error) {
	request := message(unix.NFT_MSG_GETTABLE, 0, text(unix.NFTA_TABLE_NAME, TableName(port)))
	_, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

// handshakeRule returns a rule for the packets with a SYN flag that leave the port and meet further conditions.
// A bare SYN counts too, because a simultaneous open needs no listener (RFC 9293 section 3.5).
func handshakeRule(port uint16, verdict uint32, conditions ...*nl.RtAttr) *nl.NetlinkRequest {
	expressions := slices.Concat([]*nl.RtAttr{
		loadHeader(unix.NFT_PAYLOAD_NETWORK_HEADER, sourceAddressOffset, 4), equals(loopback.AsSlice()...),
		loadMeta(unix.NFT_META_L4PROTO), equals(unix.IPPROTO_TCP),
		loadHeader(unix.NFT_PAYLOAD_TRANSPORT_HEADER, sourcePortOffset, 2),
		equals(binary.BigEndian.AppendUint16(nil, port)...),
		loadHeader(unix.NFT_PAYLOAD_TRANSPORT_HEADER, flagsOffset, 1), mask(flagSYN), equals(flagSYN),
	}, conditions, []*nl.RtAttr{decide(verdict)})
	return message(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND,
		text(unix.NFTA_RULE_TABLE, TableName(port)),
		text(unix.NFTA_RULE_CHAIN, chainName),
		nest(unix.NFTA_RULE_EXPRESSIONS, expressions...))
}

func sentBy(uid int) []*nl.RtAttr {
	return []*nl.RtAttr{loadMeta(unix.NFT_META_SKUID), equals(binary.NativeEndian.AppendUint32(nil, uint32(uid))...)}
}

// The expressions below all work on the first register.

func loadHeader(base, offset, length uint32) *nl.RtAttr {
	return expression("payload", number(unix.NFTA_PAYLOAD_DREG, unix.NFT_REG_1), number(unix.NFTA_PAYLOAD_BASE, base),
		number(unix.NFTA_PAYLOAD_OFFSET, offset), number(unix.NFTA_PAYLOAD_LEN, length))
}

func loadMeta(key uint32) *nl.RtAttr {
	return expression("meta", number(unix.NFTA_META_DREG, unix.NFT_REG_1), number(unix.NFTA_META_KEY, key))
}

func mask(bits byte) *nl.RtAttr {
	return expression("bitwise",
		number(unix.NFTA_BITWISE_SREG, unix.NFT_REG_1), number(unix.NFTA_BITWISE_DREG, unix.NFT_REG_1),
		number(unix.NFTA_BITWISE_LEN, 1), data(unix.NFTA_BITWISE_MASK, bits), data(unix.NFTA_BITWISE_XOR, 0))
}

func equals(value ...byte) *nl.RtAttr {
	return expression("cmp", number(unix.NFTA_CMP_SREG, unix.NFT_REG_1), number(unix.NFTA_CMP_OP, unix.NFT_CMP_EQ),
		data(unix.NFTA_CMP_DATA, value...))
}

func decide(verdict uint32) *nl.RtAttr {
	return expression("immediate", number(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT),
		nest(unix.NFTA_IMMEDIATE_DATA, nest(unix.NFTA_DATA_VERDICT, number(unix.NFTA_VERDICT_CODE, verdict))))
}

func expression(name string, arguments ...*nl.RtAttr) *nl.RtAttr {
	return nest(unix.NFTA_LIST_ELEM, text(unix.NFTA_EXPR_NAME, name), nest(unix.NFTA_EXPR_DATA, arguments...))
}

func text(kind int, value string) *nl.RtAttr { return nl.NewRtAttr(kind, nl.ZeroTerminated(value)) }

func number(kind int, value uint32) *nl.RtAttr {
	return nl.NewRtAttr(kind, binary.BigEndian.AppendUint32(nil, value))
}

func data(kind int, value ...byte) *nl.RtAttr {
	return nest(kind, nl.NewRtAttr(unix.NFTA_DATA_VALUE, value))
}

func nest(kind int, children ...*nl.RtAttr) *nl.RtAttr {
	parent := nl.NewRtAttr(kind|unix.NLA_F_NESTED, nil)
	for _, child := range children {
		parent.AddChild(child)
	}
	return parent
}

// message returns a request about the family ip.
func message(operation, flags int, attributes ...*nl.RtAttr) *nl.NetlinkRequest {
	r := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|operation, flags|unix.NLM_F_ACK)
	r.AddData(&nl.Nfgenmsg{NfgenFamily: unix.NFPROTO_IPV4})
	for _, a := range attributes {
		r.AddData(a)
	}
	return r
}

// batchMark returns the message that begins or ends a batch.
func batchMark(kind int) []byte {
	r := nl.NewNetlinkRequest(kind, 0)
	r.AddRawData(binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0}, unix.NFNL_SUBSYS_NFTABLES))
	return r.Serialize()
}

// transact makes the kernel apply all of the requests or none, and returns its first error.
func transact(requests ...*nl.NetlinkRequest) error {
	batch := batchMark(unix.NFNL_MSG_BATCH_BEGIN)
	for _, r := range requests {
		batch = append(batch, r.Serialize()...)
	}
	batch = append(batch, batchMark(unix.NFNL_MSG_BATCH_END)...)

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, batch, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}

	// The kernel has queued one answer for each request before the write returns. An error repeats its request.
	buffer := make([]byte, 2*len(batch))
	for range requests {
		n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT)
		if err != nil {
			return err
		}
		answers, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil || len(answers) != 1 || len(answers[0].Data) < 4 {
			return errors.New("the kernel's answer is malformed")
		}
		if code := int32(binary.NativeEndian.Uint32(answers[0].Data)); code != 0 {
			return unix.Errno(-code)
		}
	}
	return nil
}
