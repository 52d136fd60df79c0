package hold

import (
	"testing"

	"sheaf/engine/split/stream"
)

func TestNATSLeafNode(t *testing.T) {
	const (
		leaf    = "LS+ $LDS.abc\r\nLS+ plant.>\r\nLMSG plant.a reply 2\r\nhi\r\nPING\r\n"
		content = " 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
	)
	for name, test := range map[string]struct {
		received []string
		sent     string
		want     stream.Delivery
	}{
		"a request":                  {[]string{leaf}, "HMSG plant.a _INBOX.d.1" + content, confirm},
		"a reply subject of a word":  {[]string{leaf}, "HMSG plant.a answers" + content, confirm},
		"a reply subject of digits":  {[]string{leaf}, "HMSG plant.a 7" + content, confirm},
		"a cut subscription":         {[]string{"L", "S+ plant.>\r\n"}, "HMSG plant.a 7" + content, confirm},
		"a request for a queue":      {[]string{leaf}, "HMSG plant.a + answers q" + content, prompt},
		"a message for a queue":      {[]string{leaf}, "HMSG plant.a | q" + content, confirm},
		"no reply subject":           {[]string{leaf}, "HMSG plant.a" + content, prompt},
		"a request to JetStream":     {[]string{leaf}, "HMSG $JS.API.INFO answers" + content, prompt},
		"an answer":                  {[]string{leaf, "PING\r\n", "HMSG ask answers" + content}, "HMSG answers more" + content, prompt},
		"a pulled message":           {[]string{leaf, "HMSG $JS.API.CONSUMER.MSG.NEXT.S.c w" + content}, "HMSG s $JS.ACK.S.c.1" + content, prompt},
		"a client's message":         {[]string{"SUB plant.> 7\r\n"}, "HMSG plant.a 7" + content, long},
		"a subscription with a dot":  {[]string{"SUB plant.> a.b\r\n"}, "HMSG plant.a a.b" + content, long},
		"a client's unreadable line": {[]string{"SUB plant.> 7\r\n", "what\r\n"}, "HMSG plant.a 7" + content, long},
	} {
		c := newClient(t, 7422)
		c.send("INFO {\"server_id\":\"a\"}\r\n")
		for _, text := range test.received {
			c.receive(text)
		}
		c.now += doubtTime
		if got := c.send(test.sent); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
