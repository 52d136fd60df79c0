package hostconns

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/tcpsegment"
	"sheaf/internal/testbed/sandboxed"
	"sheaf/netstack"
	"sheaf/netstack/tun"
)

// hangGuard ends a wait that only a fault makes long.
const hangGuard = 20 * time.Second

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("running %s: %v: %s", script, err, out)
	}
	return string(out)
}

// eachVersion runs a test in a network namespace with a TUN interface for its LAN, once for each IP version.
func eachVersion(t *testing.T, test func(t *testing.T, lan *tun.Interface, device, broker netip.AddrPort)) {
	for _, ends := range [][2]string{{"10.1.0.10:4000", "192.0.2.2:1883"}, {"[fd01::10]:4000", "[2001:db8::2]:1883"}} {
		t.Run(ends[1], func(t *testing.T) {
			if _, err := exec.LookPath("nft"); err != nil {
				t.Skip("needs nft")
			}
			sandboxed.Skip(t, "policy routing and netlink's route groups")
			runtime.LockOSThread() // The namespace ends with the thread.
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				t.Skipf("needs root for a network namespace: %v", err)
			}
			lan, err := tun.Open(tun.Config{
				Name: "lan", Addresses: []netip.Prefix{netip.MustParsePrefix("10.1.0.1/24"), netip.MustParsePrefix("fd01::1/64")},
			})
			if errors.Is(err, tun.ErrNoTUN) || errors.Is(err, tun.ErrNoIPv6) {
				t.Skipf("needs a TUN interface with IPv6: %v", err)
			}
			must(t, err)
			defer lan.Close()
			sh(t, "ip link set lo up")
			test(t, lan, netip.MustParseAddrPort(ends[0]), netip.MustParseAddrPort(ends[1]))
		})
	}
}

// The connection runs over the loopback interface, and the prompt arrives from the TUN interface.
func TestPromptLeavesAnUntranslatedConnectionValid(t *testing.T) {
	eachVersion(t, func(t *testing.T, lan *tun.Interface, _, broker netip.AddrPort) {
		sh(t, fmt.Sprintf(`ip address add %v dev lo nodad 2>/dev/null
			echo 1 >/proc/sys/net/ipv4/conf/lan/accept_local; echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter
			nft 'table inet f { chain c { type filter hook output priority 0; ct state invalid drop; }; }'`, broker.Addr()))
		listener, err := net.Listen("tcp", broker.String())
		must(t, err)
		defer listener.Close()
		device, err := net.Dial("tcp", broker.String())
		must(t, err)
		defer device.Close()
		accepted, err := listener.Accept()
		must(t, err)
		defer accepted.Close()

		c := Conn{Client: netip.MustParseAddrPort(device.LocalAddr().String()), Server: broker}
		if err := Untranslate(c); err != nil {
			t.Skipf("needs ctnetlink: %v", err)
		}
		must(t, lan.Write([][]byte{tcpsegment.AppendSYN(nil, broker, c.Client, true)}))
		_, err = device.Write([]byte{1})
		must(t, err)
		must(t, accepted.SetDeadline(time.Now().Add(untranslatedTimeout*time.Second/2)))
		_, err = accepted.Read(make([]byte, 1))
		must(t, err)
	})
}

func TestForgottenConnectionIsUntranslated(t *testing.T) {
	eachVersion(t, func(t *testing.T, _ *tun.Interface, device, broker netip.AddrPort) {
		if err := Track(Conn{Client: netip.AddrPortFrom(device.Addr(), device.Port()+1), Server: broker}); err != nil {
			t.Skipf("needs ctnetlink: %v", err)
		}
		must(t, Untranslate(Conn{Client: device, Server: broker}))
		if got := Origin(device, broker); got != device {
			t.Errorf("the kernel's entry has the client %v, want %v", got, device)
		}
	})
}

func TestTrackedConnectionOutlastsAReset(t *testing.T) {
	eachVersion(t, func(t *testing.T, lan *tun.Interface, device, broker netip.AddrPort) {
		sh(t, `nft 'table inet f { chain c { type filter hook prerouting priority 0; ct state established drop; }; }'`)
		c := Conn{Client: device, Server: broker}
		if err := Track(c); err != nil {
			t.Skipf("needs ctnetlink: %v", err)
		}
		must(t, lan.Write([][]byte{netstack.AppendReset(nil, broker, device, 1)}))
		if err := Untrack(c); err != nil {
			t.Errorf("deleting the entry after a reset fails with %v, want it to exist", err)
		}
	})
}

func TestDroppedPacketsAreWatched(t *testing.T) {
	eachVersion(t, func(t *testing.T, lan *tun.Interface, device, broker netip.AddrPort) {
		sh(t, fmt.Sprintf(`echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding; ip route add %v dev lan
			nft 'table inet f { chain c { type filter hook forward priority 0; policy drop; }; }'`, broker.Addr()))
		bits := device.Addr().BitLen()
		subnet, host := netip.PrefixFrom(device.Addr(), bits-8).Masked(), netip.PrefixFrom(device.Addr(), bits)
		if _, err := LastForwarded(subnet, broker); errors.Is(err, errors.ErrUnsupported) {
			t.Skipf("needs xfrm_user: %v", err)
		}
		wasUsed := func(p netip.Prefix) bool {
			used, err := LastForwarded(p, broker)
			must(t, err)
			return used != 0
		}
		awaitUse := func(p netip.Prefix) {
			for end := time.Now().Add(hangGuard); !wasUsed(p); time.Sleep(time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("the watch of %v has missed a packet", p)
				}
			}
		}
		send := func(from, to netip.AddrPort) {
			must(t, lan.Write([][]byte{tcpsegment.AppendSYN(nil, from, to, false)}))
		}

		neighbour := netip.AddrPortFrom(device.Addr().Next(), device.Port())
		send(neighbour, netip.AddrPortFrom(broker.Addr(), broker.Port()+1))
		if wasUsed(host) {
			t.Error("a new watch has a packet")
		}
		send(device, broker)
		awaitUse(host)
		if wasUsed(subnet) {
			t.Error("the subnet's watch has the packet for another port, or that of a longer prefix")
		}
		send(neighbour, broker)
		awaitUse(subnet)
		if out := sh(t, "ip -s xfrm policy"); strings.Count(out, fmt.Sprintf("hard %d(sec)", watchSeconds)) != 2 {
			t.Errorf("the watches do not expire:\n%s", out)
		}

		Unwatch(host, broker)
		Unwatch(subnet, broker)
		sh(t, fmt.Sprintf("ip xfrm policy add src %v dst %v proto tcp dport %d dir fwd action block", subnet, broker.Addr(), broker.Port()))
		Unwatch(subnet, broker)
		if _, err := LastForwarded(subnet, broker); !errors.Is(err, errForeignPolicy) {
			t.Errorf("another program's policy causes the error %v", err)
		}
		if out := sh(t, "ip xfrm policy"); strings.Count(out, "dir fwd") != 1 {
			t.Errorf("only another program's policy must remain:\n%s", out)
		}
	})
}

// Nothing reads the TUN interface, so the SYN gets no answer.
func TestAttemptIsListed(t *testing.T) {
	eachVersion(t, func(t *testing.T, _ *tun.Interface, _, broker netip.AddrPort) {
		sh(t, fmt.Sprintf(`ip route add %v dev lan
			nft 'table inet f { chain c { type filter hook output priority 0; ct state invalid drop; }; }'`, broker.Addr()))
		family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: broker.Addr().As16(), Port: int(broker.Port())})
		if broker.Addr().Is4() {
			family, address = unix.AF_INET, &unix.SockaddrInet4{Addr: broker.Addr().As4(), Port: int(broker.Port())}
		}
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		must(t, err)
		defer unix.Close(fd)
		if err := unix.Connect(fd, address); !errors.Is(err, unix.EINPROGRESS) {
			t.Fatalf("connect has returned %v, want %v", err, unix.EINPROGRESS)
		}

		for name, list := range map[string]func(func(Conn)) error{"sockets": Sockets, "tracked connections": Tracked} {
			var got []Conn
			must(t, list(func(c Conn) { got = append(got, c) }))
			if len(got) != 1 || got[0].Server != broker || got[0].Handshake != Unanswered || got[0].Idle > time.Minute {
				t.Errorf("the %s are %+v, want one recent attempt", name, got)
			}
		}
	})
}

func TestOriginOfAConnectingClient(t *testing.T) {
	eachVersion(t, func(t *testing.T, lan *tun.Interface, device, broker netip.AddrPort) {
		sh(t, fmt.Sprintf(`echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding; ip route add %v dev lan
			nft 'table inet f { chain c { type nat hook postrouting priority 100; snat ip to 10.1.0.11; snat ip6 to fd01::11; }; }'`, broker.Addr()))
		must(t, lan.Write([][]byte{tcpsegment.AppendSYN(nil, device, broker, false)}))
		translated := netip.AddrPortFrom(device.Addr().Next(), device.Port())
		for end := time.Now().Add(hangGuard); Origin(translated, broker) != device; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("the origin is %v", Origin(translated, broker))
			}
		}
		if unknown := netip.AddrPortFrom(translated.Addr(), 1); Origin(unknown, broker).IsValid() {
			t.Errorf("an unknown client has the origin %v", Origin(unknown, broker))
		}
	})
}
