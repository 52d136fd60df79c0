package mqttsn_test

import (
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/mqttsn"
	"sheaf/parsers/parsertest"
)

// TestCapturesOfOthers checks that no capture is mistaken for MQTT-SN. None of them contains it.
func TestCapturesOfOthers(t *testing.T) {
	parsertest.CapturesOfOthers(t, parsers.NewRegistry(mqttsn.Protocol()), "mqttsn", "mqttsn-")
}
