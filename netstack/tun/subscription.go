//go:build linux

package tun

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// netlinkGroups announce changes to links, addresses and routes.
var netlinkGroups = []uint{
	unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
	unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE,
}

// errSubscription means that the kernel has netlink, but refuses one of its multicast groups.
var errSubscription = errors.New("the kernel does not announce changes to routes")

// subscribe opens a socket that receives the announcements of the groups.
//
// It joins the groups itself, because nl.Subscribe closes its descriptor twice if the kernel refuses one.
// The second time is at a garbage collection, when the number may belong to another file.
func subscribe(groups ...uint) (*nl.NetlinkSocket, error) {
	events, err := nl.Subscribe(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}

	for _, group := range groups {
		err := unix.SetsockoptInt(events.GetFd(), unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, int(group))
		if err != nil {
			events.Close()
			return nil, fmt.Errorf("%w (%w)", errSubscription, err)
		}
	}
	return events, nil
}

// watchNetlink signals changed for each message that concerns accepts, or for every message if
// concerns is nil. Lost messages (ENOBUFS) count as a change. It closes changed when the socket
// closes.
func watchNetlink(events *nl.NetlinkSocket, changed chan<- struct{}, concerns func(syscall.NetlinkMessage) bool) {
	defer close(changed)
	for {
		messages, _, err := events.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) {
			return
		}
		if err == nil && concerns != nil && !slices.ContainsFunc(messages, concerns) {
			continue
		}
		lifecycle.Signal(changed)
	}
}
