//go:build linux

// Package order defines the protocol with which a test controls a virtual machine. Each request and
// response is one line of JSON, on a serial port that the kernel does not write to.
//
//	test  -> guest   {"id":7,"do":"ping","with":{"to":"10.2.0.10","count":20}}
//	guest -> test    {"id":7,"result":{"sent":20,"got":20}}
//
// Requests run concurrently, and each is answered when it completes. The guest's first line has the id 0
// and announces that it has booted. Times are in nanoseconds, by the guest's clock.
package order

import (
	"encoding/json"
	"net/netip"
	"time"
)

// A Line is a request or a response.
type Line struct {
	ID     int             `json:"id"`
	Do     string          `json:"do,omitempty"`
	With   json.RawMessage `json:"with,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  string          `json:"error,omitempty"`
}

// Booted is the result of the guest's first line.
type Booted struct {
	Uptime time.Duration     `json:"uptime"` // Uptime is the kernel's uptime.
	NICs   map[string]string `json:"nics"`   // names of the network interfaces by MAC
}

// Net ("net") brings up the NIC with the given MAC address and removes the addresses of the other NICs.
type Net struct {
	MAC       string         `json:"mac"`
	Addresses []netip.Prefix `json:"addresses,omitempty"`
	Routers   []netip.Addr   `json:"routers,omitempty"` // Routers lists one default router per address family.
	DHCP      bool           `json:"dhcp,omitempty"`    // ask for an IPv4 address and a router
	RA        bool           `json:"ra,omitempty"`      // wait for an IPv6 address and a router
}

// Up is the result of Net.
type Up struct {
	Addresses []netip.Prefix `json:"addresses"`
	Routers   []netip.Addr   `json:"routers"`
	DNS       []netip.Addr   `json:"dns"`
	MTU       int            `json:"mtu"`
	Took      time.Duration  `json:"took"` // Took is the time from link up until the NIC had addresses.
}

// Client ("connect") connects an MQTT client, which subscribes to Topic unless that is empty.
type Client struct {
	Name   string         `json:"name"`
	Broker netip.AddrPort `json:"broker"`
	Vsock  uint32         `json:"vsock,omitempty"` // Vsock is a vsock port of the host to dial instead of Broker.
	Topic  string         `json:"topic,omitempty"`
	QoS    byte           `json:"qos"`
}

// A Name ("received", "disconnect") selects a client.
type Name struct {
	Name string `json:"name"`
}

// Publish ("publish") makes a client publish readings. The guest responds when all are sent and, above QoS 0,
// acknowledged.
type Publish struct {
	Name  string        `json:"name"`
	Topic string        `json:"topic"`
	QoS   byte          `json:"qos"`
	First int           `json:"first"` // sequence number
	Count int           `json:"count"`
	Every time.Duration `json:"every"`
}

// A Reading is the body of a message.
type Reading struct {
	Device      string  `json:"device"`
	Seq         int     `json:"seq"`
	Sent        int64   `json:"sent"` // Sent is a timestamp from the sending guest's clock.
	Temperature float64 `json:"temperature"`
	State       string  `json:"state"`
}

// Received is the result of "received". It covers all messages since the client connected.
type Received struct {
	Topics map[string]Sequence `json:"topics"`
	Own    Quantiles           `json:"own"` // Own is the delivery latency of the client's own messages.
	Lost   string              `json:"lost,omitempty"`
}

// A Sequence summarises the messages that were received on one topic.
type Sequence struct {
	Count int `json:"count"`
	First int `json:"first"` // sequence number
	Last  int `json:"last"`
	Twice int `json:"twice"` // Twice counts duplicated or reordered messages.
	Gaps  int `json:"gaps"`  // Gaps counts skipped sequence numbers.
}

// Quantiles summarises a set of durations.
type Quantiles struct {
	N   int           `json:"n"`
	P50 time.Duration `json:"p50"`
	P99 time.Duration `json:"p99"`
	Max time.Duration `json:"max"`
}

// Ping ("ping") sends ICMP echo requests. If First is set, it stops at the first reply.
type Ping struct {
	To    netip.Addr    `json:"to"`
	From  netip.Addr    `json:"from,omitzero"`
	Count int           `json:"count"`
	Every time.Duration `json:"every"`
	Wait  time.Duration `json:"wait"` // Wait is the timeout for the last reply.
	First bool          `json:"first,omitempty"`
}

// Pinged is the result of Ping.
type Pinged struct {
	Sent  int           `json:"sent"`
	Got   int           `json:"got"`
	Took  Quantiles     `json:"took"`
	First time.Duration `json:"first"` // First is the time until the first reply.
}

// Flood ("flood") sends UDP datagrams as fast as the guest can.
type Flood struct {
	To    netip.AddrPort `json:"to"`
	Size  int            `json:"size"` // Size is the payload length.
	Count int            `json:"count"`
}

// Flooded is the result of Flood.
type Flooded struct {
	Sent int           `json:"sent"`
	Took time.Duration `json:"took"`
}

// Frames ("frames") sends raw Ethernet frames through a packet socket.
type Frames struct {
	MAC     string   `json:"mac"`
	Frames  [][]byte `json:"frames,omitempty"`
	Rubbish int      `json:"rubbish,omitempty"` // Rubbish is the number of additional random frames.
	// Every second random frame has this destination, and a valid source and EtherType.
	To   string `json:"to,omitempty"`
	Seed uint64 `json:"seed,omitempty"`
}

// Hear ("hear") captures up to 1,000 incoming frames on a NIC.
type Hear struct {
	MAC string        `json:"mac"`
	For time.Duration `json:"for"`
}

// Dial ("dial") connects by TCP, and fails if that is not possible.
type Dial struct {
	To   netip.AddrPort `json:"to"`
	Wait time.Duration  `json:"wait"`
}

// Resolve ("resolve") asks a DNS server for a name's addresses.
type Resolve struct {
	Server netip.AddrPort `json:"server"`
	Name   string         `json:"name"`
}

// Run ("run") starts a program with its output on the guest's console. The guest responds when the program
// listens on the loopback port, or reports an error after Wait.
type Run struct {
	Argv []string      `json:"argv"`
	Port uint16        `json:"port"`
	Wait time.Duration `json:"wait"`
}

// Relay ("relay") forwards connections from a vsock port of the guest to a TCP server. It propagates
// half-closes in both directions.
type Relay struct {
	Vsock uint32         `json:"vsock"`
	To    netip.AddrPort `json:"to"`
}
