//go:build !short

package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

func TestRun(t *testing.T) {
	good, lying := miniredis.RunT(t), miniredis.RunT(t)
	lying.Server().SetPreHook(func(c *server.Peer, command string, args ...string) bool {
		if command != "XADD" || !strings.Contains(args[len(args)-1], `"seq":0,`) {
			return false
		}
		c.WriteBulk("1-1") // Acknowledge the message without storing it.
		return true
	})
	for _, c := range []struct {
		broker, plain string
		want          error
	}{{good.Addr(), lying.Addr(), nil}, {lying.Addr(), good.Addr(), errFaults}, {lying.Addr(), "", errFaults}} {
		var out strings.Builder
		err := run(t.Context(), append(strings.Fields("-protocol redis -subscribers 2 -every 10ms -for 1s -broker"), c.broker, "-plain", c.plain), &out)
		if !errors.Is(err, c.want) || !strings.Contains(out.String(), " 2 lost") || !strings.Contains(out.String(), " 1 lost") {
			t.Errorf("%+v: the run ends with %v, want %v, and both 2 and 1 lost messages in:\n%s", c, err, c.want, &out)
		}
	}
	if left := good.Keys(); len(left) > 0 {
		t.Errorf("left at the broker: %q", left)
	}
}
