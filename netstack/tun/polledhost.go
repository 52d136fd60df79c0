package tun

import (
	"net"
)

// A polledHost is the hostSource of systems that do not announce changes.
type polledHost struct {
	*Poller
}

func openPolledHost() (hostSource, error) {
	poller, err := New(net.InterfaceAddrs)
	if err != nil {
		return nil, err
	}
	return polledHost{poller}, nil
}

// Networks implements hostSource.
func (h polledHost) Networks() (HostNetworks, error) {
	n, err := h.Poller.Networks()
	return HostNetworks(n), err
}

// Watch implements hostSource.
func (h polledHost) Watch(changed func(HostNetworks)) {
	h.Poller.Watch(func(n Networks) { changed(HostNetworks(n)) })
}
