package logins

import (
	"net/netip"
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
