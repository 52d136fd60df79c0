package hostconns

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/boundedfile"
)

const (
	trackedFile    = "/proc/net/nf_conntrack"
	sizeofNfgenmsg = 4
)

// sysctl returns 0 if the setting cannot be read.
func sysctl(name string) int {
	text, _ := boundedfile.Read("/proc/sys/"+name, 64)
	n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return n
}

// Tracked passes each connection in the kernel's connection tracking to yield. It asks over netlink,
// which needs CAP_NET_ADMIN. OpenWrt lacks that module by default, but root can read the table from /proc.
func Tracked(yield func(Conn)) error {
	if !IsTracking() {
		return ErrNotTracking
	}
	t := readTimeouts()
	const get = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
	n, err := dump(unix.NETLINK_NETFILTER, get, make([]byte, sizeofNfgenmsg), t.parseMessage, yield)
	if err != nil && (n > 0 || t.readFile(yield) != nil) {
		return fmt.Errorf("reading the kernel's connection tracking: %w", err)
	}
	return nil
}

// IsTracking reports whether the kernel tracks any connection. Otherwise a request would only load its modules.
func IsTracking() bool { return sysctl("net/netfilter/nf_conntrack_count") != 0 }

// Origin returns the address that the client of a connection has before this host's NAT, even during the handshake.
// It returns the zero value if the kernel does not say. It needs ctnetlink and CAP_NET_ADMIN.
func Origin(translated, server netip.AddrPort) netip.AddrPort {
	if !IsTracking() { // The host then has no NAT.
		return translated
	}
	// The kernel finds an entry by either direction, and only that of the replies has the translated address.
	entries, err := newRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK, Conn{Client: server, Server: translated}).
		Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil || len(entries) != 1 {
		return netip.AddrPort{}
	}
	if c, _ := (timeouts{}).parseMessage(entries[0]); c.Target == server {
		return c.Client
	}
	return netip.AddrPort{}
}

// timeouts holds the times for which the kernel keeps an entry after its last packet.
type timeouts struct{ established, unacknowledged, timeWait, synSent, synReceived time.Duration }

func readTimeouts() timeouts {
	read := func(name string) time.Duration {
		return time.Duration(sysctl("net/netfilter/nf_conntrack_tcp_timeout_"+name)) * time.Second
	}
	return timeouts{read("established"), read("unacknowledged"), read("time_wait"), read("syn_sent"), read("syn_recv")}
}

// complete derives the idle time of an entry from the seconds that it has left, which are zero if it is
// offloaded. It reports whether the entry is a connection or an attempt.
func (t timeouts) complete(c Conn, state uint8, seconds uint32) (Conn, bool) {
	left := time.Duration(seconds) * time.Second
	switch {
	case state == nl.TCP_CONNTRACK_TIME_WAIT:
		c.Closed = true
		c.Idle = t.timeWait - left
	case state == nl.TCP_CONNTRACK_SYN_SENT:
		c.Handshake = Unanswered
		c.Idle = t.synSent - left
	case state == nl.TCP_CONNTRACK_SYN_RECV:
		c.Handshake = Answered
		c.Idle = t.synReceived - left
	case state != nl.TCP_CONNTRACK_ESTABLISHED:
		return c, false
	case left > t.unacknowledged:
		c.Idle = t.established - left
	case left > 0:
		c.Idle = min(t.unacknowledged, t.established) - left
	}
	c.Idle = max(c.Idle, 0)
	if c.Translated == c.Client {
		c.Translated = netip.AddrPort{}
	}
	return c, c.Client.IsValid() && c.Server.IsValid() && c.Target.IsValid()
}

// parseMessage parses an entry of ctnetlink.
func (t timeouts) parseMessage(b []byte) (c Conn, ok bool) {
	b = b[min(len(b), sizeofNfgenmsg):]
	original := attribute(b, nl.CTA_TUPLE_ORIG)
	reply := attribute(b, nl.CTA_TUPLE_REPLY)
	if protocol := attribute(original, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM); len(protocol) != 1 ||
		protocol[0] != unix.IPPROTO_TCP {
		return c, false
	}
	end := func(tuple []byte, v4, v6, port uint16) netip.AddrPort {
		address := attribute(tuple, nl.CTA_TUPLE_IP, v4)
		if address == nil {
			address = attribute(tuple, nl.CTA_TUPLE_IP, v6)
		}
		return addrPort(address, attribute(tuple, nl.CTA_TUPLE_PROTO, port))
	}
	c.Client = end(original, nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT)
	c.Server = end(original, nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)
	c.Target = end(reply, nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT)
	c.Translated = end(reply, nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)
	// An offloaded entry has neither a state nor a timeout.
	state := uint8(nl.TCP_CONNTRACK_ESTABLISHED)
	seconds := uint32(0)
	if v := attribute(b, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE); len(v) == 1 {
		state = v[0]
	}
	if v := attribute(b, nl.CTA_TIMEOUT); len(v) == 4 {
		seconds = binary.BigEndian.Uint32(v)
	}
	return t.complete(c, state, seconds)
}

func (t timeouts) readFile(yield func(Conn)) error {
	f, err := os.Open(trackedFile)
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if c, ok := t.parseLine(lines.Text()); ok {
			yield(c)
		}
	}
	return lines.Err()
}

// parseLine parses a line of trackedFile. An offloaded entry lacks the timeout and the state.
//
//	ipv4 2 tcp 6 431999 ESTABLISHED src=A dst=B sport=1 dport=2 src=B dst=C sport=2 dport=3 [ASSURED]
func (t timeouts) parseLine(line string) (c Conn, ok bool) {
	words := strings.Fields(line)
	if len(words) < 6 || words[2] != "tcp" {
		return c, false
	}
	end := func(addressKey, portKey string, words []string) netip.AddrPort {
		a, _ := netip.ParseAddr(valueOf(addressKey, words))
		port, _ := strconv.ParseUint(valueOf(portKey, words), 10, 16)
		return netip.AddrPortFrom(a, uint16(port))
	}
	c.Client, c.Server = end("src=", "sport=", words), end("dst=", "dport=", words)
	for i, word := range words {
		if strings.HasPrefix(word, "dport=") {
			c.Target = cmp.Or(c.Target, end("src=", "sport=", words[i:]))
			c.Translated = cmp.Or(c.Translated, end("dst=", "dport=", words[i+1:]))
		}
	}
	seconds, err := strconv.ParseUint(words[4], 10, 32)
	var state uint8
	switch {
	case err != nil, words[5] == "ESTABLISHED":
		state = nl.TCP_CONNTRACK_ESTABLISHED
	case words[5] == "TIME_WAIT":
		state = nl.TCP_CONNTRACK_TIME_WAIT
	case words[5] == "SYN_SENT":
		state = nl.TCP_CONNTRACK_SYN_SENT
	case words[5] == "SYN_RECV":
		state = nl.TCP_CONNTRACK_SYN_RECV
	}
	return t.complete(c, state, uint32(seconds))
}

// valueOf returns the rest of the first word that begins with key.
func valueOf(key string, words []string) string {
	for _, word := range words {
		if value, ok := strings.CutPrefix(word, key); ok {
			return value
		}
	}
	return ""
}
