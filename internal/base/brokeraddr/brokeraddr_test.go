package brokeraddr

import (
	"strings"
	"testing"
)

var spellings = map[string]string{
	" MQTT.Example.net.:08883 ":         "mqtt.example.net:8883",
	"mqtts://me:s/e@cret@b.test/topic":  "b.test:8883",
	"tcp://b.test:1884":                 "b.test:1884",
	"mqtt://[2001:DB8:0::1]":            "[2001:db8::1]:1883",
	"[::ffff:192.0.2.1]:65535":          "192.0.2.1:65535",
	"10.2.0.1:1":                        "10.2.0.1:1",
	strings.Repeat("a", maxName) + ":1": strings.Repeat("a", maxName) + ":1",
}

var mistakes = map[string]string{
	"b.test":                              "HOST:PORT",
	":1883":                               "HOST:PORT",
	"2001:db8::1:1883":                    "HOST:PORT",
	"tcp://me:secret@b.test":              "HOST:PORT",
	"b.test:0":                            "65535",
	"b.test:65536":                        "65535",
	"192.0.2.256:1883":                    "host name",
	"b..test:1883":                        "host name",
	"b;reboot:1883":                       "host name",
	"localhost:1883":                      "loopback",
	"127.0.0.1:1883":                      "loopback",
	"0.0.0.0:1883":                        "loopback",
	"169.254.1.1:1883":                    "link-local",
	"[2001:db8::1%eth0]:1883":             "link-local",
	strings.Repeat("a", maxName+1) + ":1": "253 bytes",
}

func TestCanonical(t *testing.T) {
	for text, want := range spellings {
		if got, err := Canonical(text); got != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	for text, want := range mistakes {
		if got, err := Canonical(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %q, %v, want an error with %q", text, got, err, want)
		}
	}
}

func TestProvider(t *testing.T) {
	for host, want := range map[string]string{
		"a1b2-ats.iot.eu-west-1.amazonaws.com":          "AWS IoT Core",
		"Fleet.Azure-Devices.net.":                      "Azure IoT Hub",
		"ec2-192-0-2-1.eu-west-1.compute.amazonaws.com": "",
		"mqtt.iot.example.net":                          "",
	} {
		if got := Provider(host); got != want {
			t.Errorf("%s: got %q, want %q", host, got, want)
		}
	}
}

func TestPublishRate(t *testing.T) {
	for host, want := range map[string]int{
		"a1b2.ala.eu-central-1.emqxsl.com":      10,
		"a1b2.ala.dedicated.aws.emqxcloud.com":  0,
		"a1b2-ats.iot.eu-west-1.amazonaws.com":  100,
		"a.westeurope-1.ts.eventgrid.azure.net": 1000,
		"fleet.azure-devices.net":               0,
		"":                                      0,
	} {
		if got := PublishRate(host); got != want {
			t.Errorf("%q: got %d, want %d", host, got, want)
		}
	}
}

func FuzzCanonical(f *testing.F) {
	for text := range spellings {
		f.Add(text)
	}
	for text := range mistakes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, err := Canonical(text)
		if err != nil {
			return
		}
		if second, err := Canonical(first); second != first {
			t.Errorf("%q gives %q, and then %q, %v", text, first, second, err)
		}
	})
}
