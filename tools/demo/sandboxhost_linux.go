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

// A sandboxHost is a network namespace that lasts as long as the sandbox.
type sandboxHost struct {
	namespace netns.NsHandle
}

// OwnHost returns the host on which init and the user's command run.
func (*sandboxInit) OwnHost() (*sandboxHost, error) { return openHost(netns.Get) }

// NewHost returns a further host, which has only a loopback interface.
func (*sandboxInit) NewHost() (*sandboxHost, error) { return openHost(netns.New) }

// openHost sets up the namespace in which enter leaves the thread.
func openHost(enter func() (netns.NsHandle, error)) (*sandboxHost, error) {
	h := new(sandboxHost)
	err := restoringNamespace(func() (err error) {
		h.namespace, err = enter()
		if err != nil {
			return fmt.Errorf("%w: %w", errNamespacesRefused, explainClone(err))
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
func (h *sandboxHost) Do(f func() error) error {
	return restoringNamespace(func() error {
		if err := netns.Set(h.namespace); err != nil {
			return err
		}
		return f()
	})
}

// EnableForwarding makes the host an IPv4 router.
func (h *sandboxHost) EnableForwarding() error {
	return h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) })
}

// SetRouter adds the host's default route.
func (h *sandboxHost) SetRouter(router netip.Addr) error {
	return h.Do(func() error { return netlink.RouteAdd(&netlink.Route{Gw: router.AsSlice()}) })
}

// A linkEnd is one end of a link. Its address is in an IPv4 network with 24 bits.
type linkEnd struct {
	Host    *sandboxHost
	Address netip.Addr
}

// connectHosts joins two hosts with a veth pair, whose interface has the same name on both.
func connectHosts(name string, a, b linkEnd) error {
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

func (e linkEnd) bringUp(name string) error {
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
