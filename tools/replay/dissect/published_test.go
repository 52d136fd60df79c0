//go:build !slim

package dissect

import (
	"slices"
	"testing"

	"sheaf/parsers/builtin"
)

func TestPublishingTypesExist(t *testing.T) {
	registry := builtin.Registry()
	for protocol := range protocols {
		id, _ := registry.Lookup(protocol)
		isEnvelope := protocol == "tls" || protocol == "websocket"
		if isEnvelope != (len(publishing[protocol]) == 0) {
			t.Errorf("%s publishes with %q", protocol, publishing[protocol])
		}
		for _, kind := range publishing[protocol] {
			if !slices.Contains(registry.Protocol(id).MessageNames, kind) {
				t.Errorf("%s has no type %q", protocol, kind)
			}
		}
	}
}
