package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"
)

var (
	siteWAN   = netip.MustParseAddr("192.0.2.1")
	hubWAN    = netip.MustParseAddr("192.0.2.2")
	hubLAN    = netip.MustParseAddr("10.2.0.1")
	brokerLAN = netip.MustParseAddrPort(brokerAddress).Addr()
)

// A tunNetwork has the hosts of --tun. The site has no route to the broker except the tunnel.
//
//	site ---- wan0 ---- hub ---- lan0 ---- broker
type tunNetwork struct {
	site, hub, broker *sandboxHost
}

func newTUNNetwork(box *sandboxInit) (*tunNetwork, error) {
	site, err := box.OwnHost()
	if err != nil {
		return nil, err
	}
	hub, err := box.NewHost()
	if err != nil {
		return nil, err
	}
	broker, err := box.NewHost()
	if err != nil {
		return nil, err
	}
	if err := connectHosts("wan0", linkEnd{Host: site, Address: siteWAN},
		linkEnd{Host: hub, Address: hubWAN}); err != nil {
		return nil, err
	}
	if err := connectHosts("lan0", linkEnd{Host: hub, Address: hubLAN},
		linkEnd{Host: broker, Address: brokerLAN}); err != nil {
		return nil, err
	}
	if err := errors.Join(site.EnableForwarding(), hub.EnableForwarding(), broker.SetRouter(hubLAN)); err != nil {
		return nil, fmt.Errorf("setting up the routers: %w", err)
	}
	return &tunNetwork{site: site, hub: hub, broker: broker}, nil
}

// startBroker starts the broker, and publishers beside it that give a subscriber something to see.
// They run until the sandbox ends.
func (n *tunNetwork) startBroker() error {
	err := n.broker.Do(func() error {
		_, err := startBroker(brokerAddress)
		return err
	})
	if err != nil {
		return err
	}
	machines := &fleet{cfg: Config{Publishers: siteDevices, Interval: time.Second, Timeout: timeout}, dialPublisher: n.dialBesideBroker}
	if err := machines.connect(context.Background()); err != nil {
		return err
	}
	go func() {
		err := machines.publish(context.Background())
		fmt.Fprintln(os.Stderr, "demo: the sample readings have stopped:", err)
	}()
	return nil
}

func (n *tunNetwork) dialBesideBroker() (conn net.Conn, err error) {
	err = n.broker.Do(func() (err error) {
		conn, err = net.Dial("tcp", brokerAddress)
		return err
	})
	return conn, err
}
