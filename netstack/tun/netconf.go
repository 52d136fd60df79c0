//go:build linux

package tun

import (
	"sync"

	"golang.org/x/sys/unix"
)

// WatchForwarding calls changed whenever the kernel announces a change of an interface's IP settings, such as its
// forwarding, until stop is called. A kernel that has no such announcements causes no calls.
func WatchForwarding(changed func()) (stop func()) {
	socket, err := subscribe(unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF)
	if err != nil {
		return func() {}
	}

	events := make(chan struct{}, 1)
	go watchNetlink(socket, events, nil)
	go func() {
		for range events {
			changed()
		}
	}()
	return sync.OnceFunc(socket.Close)
}
