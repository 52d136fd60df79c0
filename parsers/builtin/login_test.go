package builtin

import (
	"slices"
	"strings"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/parsertest"
)

func secretsOf(message string) (found []string) {
	var l parsers.Login
	if Registry().ReadLogin(parsers.Opaque, []byte(message), &l) == parsers.Invalid {
		return nil
	}
	for _, s := range l.Secrets {
		found = append(found, message[s.From:min(s.To, len(message))])
	}
	return found
}

func TestOnlyTheSecretOfALoginIsMarked(t *testing.T) {
	const secret = "k3v9q0x7m2c5z8w1b4n6"
	const maxExtra = len("Bearer ")
	for _, sample := range parsertest.LoginSamples(secret) {
		if sample.IsFramed || sample.Name == "Kafka bare token" { // These are no logins by themselves.
			continue
		}
		if got := strings.Join(secretsOf(sample.Login), ""); !strings.Contains(got, secret) || len(got) > len(secret)+maxExtra {
			t.Errorf("%s: the secrets are %q, want %q and at most %d more bytes", sample.Name, got, secret, maxExtra)
		}
	}
}

func TestSecretsOfUnusualLogins(t *testing.T) {
	const (
		jwtHeader = "eyJhbGciOiJFUzI1NiJ9."
		resource  = "SharedAccessSignature sr=hub%2Fdevices%2F1&sig="
		upgrade   = "Upgrade: websocket\r\n\r\n"
	)
	for message, want := range map[string][]string{
		"AUTH " + jwtHeader + "eyJhIjoxfQ.c2ln\r\n":                                  {jwtHeader, "eyJhIjoxfQ", ".c2ln"},
		"AUTH " + jwtHeader + "eyJpYXQiOjE3MDAwMDAwMDAsImF1ZCI6InBsYW50In0.c2ln\r\n": {jwtHeader + "eyJpYXQiOjE3MD", "AwMDAwMDA", "sImF1ZCI6InBsYW50In0", ".c2ln"},
		"AUTH " + resource + "c2ln&se=1\r\n":                                         {resource, "c2ln&se=1"},
		"GET /123456789012 HTTP/1.1\r\n" + upgrade:                                   nil,
		"GET /a/1234567890123 HTTP/1.1\r\n" + upgrade:                                {"1234567890123"},
		"GET /?a=b HTTP/1.1\r\n\r\n":                                                 nil,
		"HTTP/1.1 101 OK\r\nServer: a\r\nSet-Cookie: b\r\n" + upgrade:                {"b"},
		"STOMP\n" + strings.Repeat("a:b\n", 8) + "\n\x00":                            slices.Repeat([]string{"b"}, 8),
		"STOMP\n" + strings.Repeat("a:b\n", 9) + "\n\x00":                            append(slices.Repeat([]string{"b"}, 7), "b\na:b"),
		`CONNECT {"name":"pass","lang":"go"}` + "\r\n":                               nil,
		"\x10\x11\x00\x04MQTT\x04\x02\x00\x3c\x00\x05meter":                          nil,
		"*4\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$7\r\nSETNAME\r\n$1\r\na\r\n":               nil,
	} {
		if got := secretsOf(message); !slices.Equal(got, want) {
			t.Errorf("%q: the secrets are %q, want %q", message, got, want)
		}
	}
}

// Secrets begin inside the message, and are in order.
func FuzzReadLogin(f *testing.F) {
	for _, sample := range parsertest.LoginSamples("k3v9q0x7m2c5z8w1b4n6") {
		f.Add([]byte(sample.Login))
	}
	f.Add([]byte("AUTH eyJhbGciOiJFUzI1NiJ9.eyJpYXQiOjE3MDAwMDAwMDAsImF1ZCI6InBsYW50In0.c2ln\r\n"))
	request := parsertest.AMQP10Request("/queues/a", "b")
	f.Add([]byte("AMQP\x00\x01\x00\x00" + request + strings.Repeat(parsertest.AMQP10Request("/auth/tokens", "c"), 2) + request))
	reg := Registry()
	f.Fuzz(func(t *testing.T, b []byte) {
		for id := range reg.Names() {
			for n := range min(len(b), 200) + 1 {
				var l parsers.Login
				if reg.ReadLogin(parsers.ProtocolID(id), b[:len(b)-n], &l) == parsers.Invalid {
					continue
				}

				end := 0
				for _, s := range l.Secrets {
					if s.From < end || s.From >= len(b)-n || s.To <= s.From {
						t.Fatalf("%q has the secrets %v", b[:len(b)-n], l.Secrets)
					}
					end = s.To
				}
			}
		}
	})
}
