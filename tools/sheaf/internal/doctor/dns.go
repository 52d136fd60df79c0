package doctor

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"sheaf/engine/status"
)

const (
	subjectDNS = "DNS"
	fixDNS     = "check that the servers in /etc/resolv.conf respond, and those that the devices use"
	// dnsTimeout lets a resolver go on to its second server, which it does after 5 s (resolv.conf(5)).
	dnsTimeout = 6 * time.Second
)

// checkDNS tests the resolver of a site at which no device is connected to an adopted server. A device that cannot
// resolve the server's name sends nothing that the gateway could see. The site has only the server's addresses, so
// it asks for another name, and takes any answer as a sign of life.
func (d *doctor) checkDNS(ctx context.Context) {
	isDirect := func(s status.Steering) bool { return s.Direct > 0 }
	isReported := slices.ContainsFunc(d.problems, func(p problem) bool { return p.subject == subjectDNS })
	if len(d.running.Steering) == 0 || isTunnelDown(d.running) || isReported || slices.ContainsFunc(d.running.Steering, isDirect) {
		return
	}
	var isConnected, wasSeen bool
	timeout := dnsTimeout
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		timeout = max(timeout, dnsTimeout+2*p.RTT)
		isConnected = isConnected || p.Split != nil && p.Split.Connections > 0
		for _, c := range p.Clients {
			isConnected = isConnected || c.Connected
			wasSeen = wasSeen || c.Age < status.Recent
		}
	}
	if isConnected {
		return
	}
	if wasSeen || d.host.lookUp == nil {
		d.skip(subjectDNS, "not checked, although no device is connected now")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := d.host.lookUp(ctx, "ip", realName)
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || ok && dns.IsNotFound {
		d.ok(subjectDNS, "this host's resolver answers; the devices' own resolver and the server's name are not checked")
		return
	}
	d.warn(subjectDNS, fixDNS+"; ignore this if the devices connect by address", "no device is connected, and this host's resolver does not work: %v", err)
}
