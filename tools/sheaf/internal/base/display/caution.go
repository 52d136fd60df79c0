package display

import (
	"fmt"
	"net/netip"
	"time"

	"sheaf/internal/base/cidr"
)

// ConfirmWindowCaution returns the sentences that accompany a long confirm_window, or nil for a short
// one. Telegraf and the Go clients of Redis and JetStream wait 5 s for a reply.
func ConfirmWindowCaution(window time.Duration) []string {
	if window < 5*time.Second {
		return nil
	}
	return []string{
		"With a confirm_window of 5 s or more, common clients time out, and then repeat or lose messages.",
		"Store and forward gets about the same bill safely; see docs/store-and-forward.md.",
	}
}

// PublicSubnetCaution returns the line that accompanies a site's subnet, as the hub sees it, or "" for a private one.
func PublicSubnetCaution(atHub netip.Prefix) string {
	if !cidr.IsPublic(atHub.Addr()) {
		return ""
	}
	return fmt.Sprintf("Devices in %v can now reach this host only through the tunnel, unless the site has NAT. "+
		"To keep their direct path, use --map %v instead. %s.\n",
		atHub, cidr.MapRange(atHub), cidr.MapCaution)
}
