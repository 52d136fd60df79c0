package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// A Host is a network namespace that lasts as long as the sandbox.
type Host struct {
	namespace netns.NsHandle
}

// OwnHost returns the host on which init and the user's command run.
func (*Init) OwnHost() (*Host, error) { return openHost(netns.Get) }

// NewHost returns a further host, which has only a loopback interface.
func (*Init) NewHost() (*Host, error) { return openHost(netns.New) }

// openHost sets up the namespace in which enter leaves the thread.
func openHost(enter func() (netns.NsHandle, error)) (*Host, error) {
	h := new(Host)
	err := restoringNamespace(func() (err error) {
		h.namespace, err = enter()
		if err != nil {
			return fmt.Errorf("%w: %w", ErrRefused, explainClone(err))
		}
		return netlink.LinkSetUp(&netlink.Device{Name: "lo"})
	})
	return h, err
}

// restoringNamespace calls f on one thread, and then returns the thread to its network namespace.
func restoringNamespace(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := netns.Get()
	if err != nil {
		return err
	}
	defer own.Close()
	err = f()
	return errors.Join(err, netns.Set(own))
}

// Do calls f, whose new sockets and processes belong to the host.
func (h *Host) Do(f func() error) error {
	return restoringNamespace(func() error {
		if err := netns.Set(h.namespace); err != nil {
			return err
		}
		return f()
	})
}

// EnableForwarding makes the host an IPv4 router.
func (h *Host) EnableForwarding() error {
	return h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) })
}

// SetRouter adds the host's default route.
func (h *Host) SetRouter(router netip.Addr) error {
	return h.Do(func() error { return netlink.RouteAdd(&netlink.Route{Gw: router.AsSlice()}) })
}

// An End is one end of a link. Its address is in an IPv4 network with 24 bits.
type End struct {
	Host    *Host
	Address netip.Addr
}

// Connect joins two hosts with a veth pair, whose interface has the same name on both.
func Connect(name string, a, b End) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	pair := netlink.NewVeth(attrs)
	pair.PeerName = name
	pair.PeerNamespace = netlink.NsFd(b.Host.namespace)
	if err := a.Host.Do(func() error { return netlink.LinkAdd(pair) }); err != nil {
		return fmt.Errorf("creating the veth interface %s: %w", name, err)
	}
	return errors.Join(a.bringUp(name), b.bringUp(name))
}

func (e End) bringUp(name string) error {
	return e.Host.Do(func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		address := &net.IPNet{IP: e.Address.AsSlice(), Mask: net.CIDRMask(24, 32)}
		if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: address}); err != nil {
			return err
		}
		return netlink.LinkSetUp(link)
	})
}
