// Package brokeraddr spells and classifies the HOST:PORT at which devices dial their broker.
package brokeraddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"
)

// maxName is the length of the longest host name (RFC 1035 section 2.3.4).
const maxName = 253

// Canonical returns the standard spelling of a HOST:PORT, which may also be written as a URL. The error does
// not quote the text, which may hold a password.
func Canonical(text string) (string, error) {
	address := strings.ToLower(strings.TrimSpace(text))
	if scheme, rest, isURL := strings.Cut(address, "://"); isURL {
		address, _ = Authority(rest)
		if _, _, err := net.SplitHostPort(address); err != nil && impliedPort(scheme) != 0 {
			address += fmt.Sprint(":", impliedPort(scheme))
		}
	}
	host, service, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return "", errors.New(
			"expected the HOST:PORT that the devices dial, such as mqtt.example.net:8883 or [2001:db8::1]:1883")
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil || port == 0 {
		return "", errors.New("expected a port from 1 to 65535")
	}
	host, err = canonicalHost(host)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, fmt.Sprint(port)), nil
}

var errNotRemote = errors.New(
	"expected the name or address at which the devices reach the broker, not a loopback, link-local or multicast address")

func canonicalHost(host string) (string, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		if !IsRemote(a) {
			return "", errNotRemote
		}
		return a.Unmap().String(), nil
	}
	name := strings.TrimSuffix(host, ".")
	isMistypedAddress := strings.Trim(name, "0123456789.") == ""
	hasEmptyLabel := strings.Contains("."+name+".", "..")
	switch {
	case name == "localhost":
		return "", errNotRemote
	case isMistypedAddress, hasEmptyLabel, strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "":
		return "", errors.New("expected a host name or an IP address before the port")
	case len(name) > maxName:
		return "", fmt.Errorf("expected a host name of at most %d bytes", maxName)
	}
	return name, nil
}

// IsRemote reports whether an address means the same server to a device as to a gateway.
func IsRemote(a netip.Addr) bool { return a.Zone() == "" && a.Unmap().IsGlobalUnicast() }

// MaxAdopted limits the servers that a site adopts, each of which costs it several policy rules.
const MaxAdopted = 16

// A provider is a managed broker whose addresses change and are shared among customers.
type provider struct {
	pattern, name string
	// publishRate is the quota of messages that one connection may publish in a second, or 0 if there is none.
	publishRate int
}

// providers has only the quotas that no customer can raise. The quota of Azure IoT Hub depends on the tier, and applies
// to all connections together. EMQX's dedicated plans have other names.
var providers = []provider{
	{"*.iot.*.amazonaws.com", "AWS IoT Core", 100},
	{"*.iot.*.amazonaws.com.cn", "AWS IoT Core", 100},
	{"*.iot.*.api.aws", "AWS IoT Core", 100},
	{"*.azure-devices.*", "Azure IoT Hub", 0},
	{"*.eventgrid.azure.net", "Azure Event Grid", 1000},
	{"*.hivemq.cloud", "HiveMQ Cloud", 0},
	{"*.emqxsl.com", "EMQX Serverless", 10},
	{"*.emqxsl.cn", "EMQX Serverless", 10},
}

// Provider returns the cloud service to which a host name belongs, if its addresses are known to change.
// Otherwise it returns "".
func Provider(host string) string { return providerOf(host).name }

// PublishRate returns how many MQTT messages the [Provider] of a host name takes from one connection in a second.
// It returns 0 if no such quota is known.
func PublishRate(host string) int { return providerOf(host).publishRate }

func providerOf(host string) provider {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	for _, p := range providers {
		if matches, _ := path.Match(p.pattern, host); matches { // The patterns are valid.
			return p
		}
	}
	return provider{}
}
