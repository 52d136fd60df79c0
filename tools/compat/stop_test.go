package compat

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// checkStop stops each gateway of a mixed pair under a split connection that starts like TLS. Both hosts must get a reset.
func checkStop(t *testing.T, old, next *build) []string {
	var breaks report
	for _, m := range mixes(old, next) {
		for _, stopping := range []string{"hub", "site"} {
			p := newPair(t, old, next, "quic")
			serverEnded := make(chan error, 1)
			p.edit(t, "hub", p.server, server(t, nil, func(c net.Conn) {
				c.SetDeadline(time.Now().Add(hangGuard))
				if n, err := io.Copy(c, c); n > 0 { // The site's probes send nothing.
					serverEnded <- err
				}
			}))
			p.extend(t, "hub", "[split]\n")
			p.extend(t, "site", "[split]\n")
			gateways := map[string]*gateway{"hub": p.start(t, m.hub, "hub"), "site": p.start(t, m.site, "site")}
			gateways["site"].awaitSplit(t)
			client := beginHandshake(t, p.entry)
			gateways[stopping].stop()
			_, clientEnd := io.ReadAll(client)
			client.Close()
			for role, end := range map[string]error{"site": clientEnd, "hub": <-serverEnded} {
				if !errors.Is(end, syscall.ECONNRESET) {
					breaks.add(fmt.Sprintf("%s: the %s stops", m.name, stopping), fmt.Errorf("the host at the %s got %v", role, end))
				}
				gateways[role].stop()
			}
		}
	}
	return breaks
}

// beginHandshake returns a connection to an echo server that has carried the start of a ClientHello.
func beginHandshake(t *testing.T, address string) net.Conn {
	c, err := net.DialTimeout("tcp", address, hangGuard)
	must(t, err)
	c.SetDeadline(time.Now().Add(hangGuard))
	hello := []byte("\x16\x03\x01\x00\x01\x01")
	_, err = c.Write(hello)
	must(t, err)
	_, err = io.ReadFull(c, hello)
	must(t, err)
	return c
}
