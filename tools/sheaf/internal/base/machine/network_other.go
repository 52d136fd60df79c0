//go:build !linux

package machine

import (
	"errors"
	"net"
	"net/netip"
)

// ReadNetwork returns the interfaces and addresses, with an error for the missing routes.
func ReadNetwork() (*Network, error) {
	n := new(Network)
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		n.Interfaces = append(n.Interfaces, newInterface(i.Name, i.MTU, i.Flags))
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				n.Addresses = append(n.Addresses, Entry{Prefix: p, Interface: i.Name})
			}
		}
	}
	return n, errors.New("[tun] requires Linux")
}
