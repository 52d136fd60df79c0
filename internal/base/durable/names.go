package durable

import (
	"net/netip"
	"strings"
)

// These suffixes name the files that a gateway keeps beside its state file or its bills. A new one must also be
// added to the list that "sheaf down --purge" deletes.
const (
	SubnetsSuffix   = ".subnets"
	PeerFilesSuffix = ".files"
	GuestsSuffix    = ".guests"
	SettingsSuffix  = ".settings"
	AdoptedSuffix   = ".adopted"
	ProofsSuffix    = ".proofs"
	RetainedSuffix  = ".retained"
	PageTokenSuffix = ".page-token"
)

// SettingsName returns the name of the file with the hub's settings for a site that has the given tunnel addresses.
func SettingsName(addresses []netip.Prefix) string {
	if len(addresses) == 0 {
		return "site" + SettingsSuffix
	}
	return "site-" + strings.ReplaceAll(addresses[0].Addr().String(), ":", "_") + SettingsSuffix
}
