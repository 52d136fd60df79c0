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
		`price = "4 EUR"`: "no price like", `price = 4`: "no price like", `budget = 500`: "no budget like", `budget = "5 Mb/month"`: `"Mb" is none of`,
	} {
		if _, err := Parse([]byte(line + "\n" + good(t))); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
