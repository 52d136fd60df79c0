//go:build linux

package tun

import (
	"fmt"
	"strings"
	"testing"
)

func TestOverridden(t *testing.T) {
	for commands, want := range map[string]string{
		"rule add pref 118 iif lan lookup 52":                       "[] []",
		"rule add pref 116 iif lan lookup 52":                       "[] []",
		"rule add iif lan lookup 53":                                "[] []",
		"rule add from 10.1.0.1 lookup 52":                          "[] []",
		"rule add lookup main suppress_prefixlength 0":              "[] []",
		"rule add lookup 53;rule flush pref 116":                    "[] []",
		"rule add from 10.1.0.0/24 lookup 52":                       "[10.1.0.0/25] []",
		"rule add iif lan lookup main":                              "[10.1.0.0/25] []",
		"rule add iif lan prohibit":                                 "[10.1.0.0/25] []",
		"rule add from 10.1.0.64 lookup 52":                         "[10.1.0.64/32] []",
		"rule add iif vpn lookup 52;route add 10.1.0.16/28 dev vpn": "[10.1.0.16/28] []",
		"rule add ipproto tcp dport 1883 lookup 52":                 "[10.99.0.1/32 10.1.0.0/25] []",
		"-6 rule add iif lan lookup 52":                             "[] [fd01::/120]",
	} {
		t.Run(commands, func(t *testing.T) {
			d := openSteering(t)
			ipCommand(t, strings.Split(commands, ";")...)
			v4, err := d.Overridden(adopted4)
			must(t, err)
			v6, err := d.Overridden(adopted6)
			must(t, err)
			if got := fmt.Sprint(v4, v6); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
