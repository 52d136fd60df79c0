// Package firewall reads a host's firewall, says whether a packet would pass it, and returns the commands
// that add the rules that a gateway lacks. It never changes a rule itself.
//
// [Host.Read] parses the listings of nft and iptables-save into a [Ruleset], which covers nftables and both
// backends of iptables. [Ruleset.Judge] follows a [Packet] through every chain on its way, and [Network] says
// on which interface the packet arrives. [Host.Missing] writes each rule for the program that owns the chain:
// OpenWrt's firewall3 or firewall4, firewalld, ufw, or else nft or iptables themselves.
//
// # Limitations
//
//   - A condition that the package does not understand, such as a mark or an ipset, may or may not hold. A
//     verdict that depends on one says so.
//   - Rate limits are assumed not to be reached, and reverse path checks to succeed.
//   - Chains for bridges and single devices, and policy routing are not followed. Address translation is followed only
//     for a [ServerPath], whose target must be known.
package firewall
