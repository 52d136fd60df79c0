package firewall

import (
	"encoding/binary"
	"errors"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// sizeofNfgenmsg is the size of the header that starts each message of netfilter. Its first byte is the family.
const sizeofNfgenmsg = 4

// askNftables sends the kernel one request, and returns its replies. It needs CAP_NET_ADMIN.
func askNftables(operation, flags int) ([][]byte, error) {
	r := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|operation, flags)
	r.AddRawData(make([]byte, sizeofNfgenmsg))
	replies, err := r.Execute(unix.NETLINK_NETFILTER, 0)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil, errors.ErrUnsupported
	}
	return replies, err
}

// attribute returns the value of a netlink attribute that follows a header, or nil.
func attribute(b []byte, header int, kind uint16) []byte {
	all, _ := nl.ParseRouteAttr(b[min(len(b), header):]) // A damaged list has no attributes.
	for _, a := range all {
		if a.Attr.Type&nl.NLA_TYPE_MASK == kind {
			return a.Value
		}
	}
	return nil
}

// readGeneration returns the number that nftables raises with each change of its rules.
func readGeneration() (uint32, error) {
	replies, err := askNftables(unix.NFT_MSG_GETGEN, 0)
	if err != nil {
		return 0, err
	}
	for _, b := range replies {
		if id := attribute(b, sizeofNfgenmsg, unix.NFTA_GEN_ID); len(id) == 4 {
			return binary.BigEndian.Uint32(id), nil
		}
	}
	return 0, errors.New("the kernel's reply has no generation")
}

// readHookedChains returns the names of the chains of nftables that see incoming or forwarded IP packets.
func readHookedChains() (map[Hook][]string, error) {
	hooks := map[uint32]Hook{unix.NF_INET_LOCAL_IN: Input, unix.NF_INET_FORWARD: Forward}
	chains := map[Hook][]string{}
	replies, err := askNftables(unix.NFT_MSG_GETCHAIN, unix.NLM_F_DUMP)
	for _, b := range replies {
		number := attribute(attribute(b, sizeofNfgenmsg, unix.NFTA_CHAIN_HOOK), 0, unix.NFTA_HOOK_HOOKNUM)
		if len(number) != 4 {
			continue
		}
		hook := hooks[binary.BigEndian.Uint32(number)]
		family := b[0]
		if hook != "" && (family == unix.NFPROTO_INET || family == unix.NFPROTO_IPV4 || family == unix.NFPROTO_IPV6) {
			chains[hook] = append(chains[hook],
				strings.TrimRight(string(attribute(b, sizeofNfgenmsg, unix.NFTA_CHAIN_NAME)), "\x00"))
		}
	}
	return chains, err
}
