package tun

// A Host reports this machine's addresses and routed networks. It needs no privileges. Outside Linux, and under
// gVisor, it polls the addresses, and knows only the directly connected networks.
type Host struct {
	source hostSource
}

// A hostSource is a netlinkHost or a [Poller].
type hostSource interface {
	Networks() (HostNetworks, error)
	Watch(changed func(HostNetworks))
	Close() error
}

// OpenHost returns the Host of the calling thread's network namespace. It ignores routes through the interface
// except, which may be nil, and changes to those routes do not wake Watch.
func OpenHost(except *Interface) (*Host, error) {
	source, err := openHostSource(except)
	if err != nil {
		return nil, err
	}
	return &Host{source: source}, nil
}

// Networks returns the current addresses and networks.
func (h *Host) Networks() (HostNetworks, error) { return h.source.Networks() }

// Watch calls changed after each change, one call at a time, until Close.
func (h *Host) Watch(changed func(HostNetworks)) { h.source.Watch(changed) }

// Close ends Watch and releases the sockets. It may be called more than once.
func (h *Host) Close() error { return h.source.Close() }
