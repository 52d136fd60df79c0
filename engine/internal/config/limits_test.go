package config

import (
	"errors"
	"strings"
	"testing"
)

func TestMemoryIsChecked(t *testing.T) {
	for m, ok := range map[Memory]bool{{}: true, {MinMemory, MinMemory, MinMemory}: true, {Peer: MinMemory - 1}: false, {Process: -1}: false, {Connections: MinMemory - 1}: false} {
		if err := m.check(); (err == nil) != ok {
			t.Errorf("%+v: %v", m, err)
		}
	}
}

func TestTariffErrors(t *testing.T) {
	for line, want := range map[string]string{
		`price = "4 EUR"`: "not a price like", `price = 4`: "not a price like", `budget = 500`: "not a budget like", `budget = "5 Mb/month"`: `"Mb" is not one of`,
	} {
		if _, err := Parse([]byte(line + "\n" + good(t))); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
