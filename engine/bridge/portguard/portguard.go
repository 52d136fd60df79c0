// Package portguard reserves a TCP port of 127.0.0.1 for one user and for root, also while no program listens there.
//
// A reservation is a table of nftables, which outlasts the process that has made it, until the host reboots. Its rules
// drop each SYN and SYN-ACK that another user's socket sends from the port. That user can still bind the port, but no
// handshake completes, so a client sends nothing. Established connections are not affected.
//
// Limitations: every function needs Linux with nftables, and CAP_NET_ADMIN. "nft flush ruleset" ends a reservation.
package portguard

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// verifyTimeout is generous, because a handshake on loopback takes no time unless it is blocked.
const verifyTimeout = 5 * time.Second

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Verify connects to a reserved port on which the permitted user listens. If the reservation blocks that listener too,
// as it does where the kernel always uses SYN cookies, Verify releases it and returns an error.
func Verify(port uint16) error {
	c, err := net.DialTimeout("tcp", netip.AddrPortFrom(loopback, port).String(), verifyTimeout)
	if err != nil {
		return errors.Join(fmt.Errorf("the reservation has blocked the port's own user: %w", err), Release(port))
	}
	return c.Close()
}

// TableName returns the name of the table that reserves a port. Its family is ip.
func TableName(port uint16) string { return fmt.Sprint("sheaf-port-", port) }
