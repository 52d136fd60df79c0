package machine

import "sheaf/engine/host/hostnet"

// The commands see the host's network as the gateway does.
type (
	Network   = hostnet.Network
	Interface = hostnet.Interface
	Entry     = hostnet.Entry
	MarkRule  = hostnet.MarkRule
)

// ReadNetwork is [hostnet.ReadNetwork].
func ReadNetwork() (*Network, error) { return hostnet.ReadNetwork() }

// ReadAddresses is [hostnet.ReadAddresses].
func ReadAddresses() *Network { return hostnet.ReadAddresses() }
