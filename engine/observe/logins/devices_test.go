package logins

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestGeneratedIdentifiersAreOneDevice(t *testing.T) {
	// Each letter is a client's identifier, and is a capital while that is connected. Only z has another address.
	for identifiers, want := range map[string]string{"abc": "c", "ABC": "ABC", "aBcD": "BD", "abz": "bz", "a-": "a"} {
		var r Report
		for i, letter := range identifiers {
			c := Client{IsConnected: letter < 'a', HeardAt: time.Duration(i)}
			c.ID = string(letter)
			if letter == 'z' {
				c.Address = netip.IPv6Loopback()
			}
			r.Clients = append(r.Clients, c)
		}

		var got string
		for _, c := range r.Devices(func(c *Client) bool { return c.ID != "-" }) {
			got += c.ID
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", identifiers, got, want)
		}
	}
}

func TestNamedClientsOfOneAddressStayDistinct(t *testing.T) {
	for identifiers, want := range map[string]int{
		"sensor-00 sensor-01 sensor-02":                   3,
		"mqttjs_0a1b2c3d mqttjs_94f5e6d7 mqttjs_7c8d9e0f": 1,
		"mqttjs_0a1b2c3d sensor-00 mqttjs_94f5e6d7":       2,
		"mqttjs_0a1b2c3d mqttjs_94f5e6d7 mqttjs_94f5e000": 1, // The last two are alike by chance.
	} {
		var r Report
		for id := range strings.FieldsSeq(identifiers) {
			var c Client
			c.ID = id
			r.Clients = append(r.Clients, c)
		}

		if got := len(r.Distinct(func(*Client) bool { return true })); got != want {
			t.Errorf("%s, all disconnected: got %d clients, want %d", identifiers, got, want)
		}
	}
}
