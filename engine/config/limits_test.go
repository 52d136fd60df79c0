package config

import (
	"errors"
	"strings"
	"testing"

	"sheaf/engine/limit/tablesize"
)

func TestMemoryIsChecked(t *testing.T) {
	for m, ok := range map[Memory]bool{{}: true, {Peer: MinMemory, Process: MinMemory, Connections: MinMemory}: true, {Peer: MinMemory - 1}: false, {Process: -1}: false, {Connections: MinMemory - 1}: false} {
		if err := m.check(); (err == nil) != ok {
			t.Errorf("checking %+v gives %v, want success: %v", m, err, ok)
		}
	}
}

func TestTariffErrors(t *testing.T) {
	for line, want := range map[string]string{
		`price = "4 EUR"`: "not a price like", `price = 4`: "not a price like", `budget = 500`: "not a budget like", `budget = "5 Mb/month"`: `"Mb" is not one of`,
	} {
		if _, err := Parse([]byte(line + "\n" + good(t))); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("parsing %s gives %v, want ErrConfig with %q", line, err, want)
		}
	}
}

func TestSizes(t *testing.T) {
	parse := func(keys string) (*Config, error) { return Parse([]byte("memory = {" + keys + "}\n" + good(t))) }
	for keys, want := range map[string]tablesize.Sizes{
		"":                                      {},
		"history = 0, model = 16384":            {History: -1, Model: 16 << 10},
		"history = 268435456, peer = 562036736": {History: 256 << 20},
	} {
		if c, err := parse(keys); err != nil || Sizes(c) != want {
			t.Errorf("%s: want %+v, got %+v, %v", keys, want, c, err)
		}
	}
	for keys, want := range map[string]string{
		"history = -1": "power of two", "history = 3000000": "power of two",
		"model = 8192": "power of two", "model = 536870912": "power of two",
		"history = 268435456, peer = 562036735": "need a budget of 562036736 bytes",
	} {
		if _, err := parse(keys); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("parsing %s gives %v, want ErrConfig with %q", keys, err, want)
		}
	}
}
