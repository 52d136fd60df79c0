package logins_test

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/health"
	"sheaf/parsers"
)

const aborted, hidden = "no .* right after the TLS handshake.* client certificate", "unknown .* TLS hides"

// These are records of TLS 1.3.
var finished, ticket, alert = encrypted(53), encrypted(200), encrypted(19)

func encrypted(length int) string { return "\x17\x03\x03" + text(strings.Repeat("x", length)) }

func TestEndOfAnEncryptedHandshake(t *testing.T) {
	const plainAlert = "\x15\x03\x03\x00\x02\x02\x28"
	for name, c := range map[string]struct {
		client string
		wait   time.Duration
		broker string
		want   string
	}{
		"TLS 1.3 needs a certificate":   {finished, 0, alert, aborted},
		"TLS 1.2 needs a certificate":   {"\x16\x03\x03\x00\x01x", 0, plainAlert, aborted},
		"the alert is lost":             {finished, 30*time.Second - 1, "", aborted},
		"a later close":                 {finished, 30 * time.Second, "", hidden},
		"a short visit":                 {finished, 0, encrypted(21) + alert, hidden},
		"a check of the port":           {finished + alert, 0, alert, hidden},
		"the client rejects the broker": {plainAlert, 0, "", hidden},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{})
			conn := r.dial(1)
			conn.client.raw(clientHello)
			conn.broker.raw(serverHello)
			conn.client.raw(c.client)
			r.wait(c.wait)
			conn.broker.raw(c.broker)
			conn.drop()
			r.want(c.want)
		})
	}
}

func TestBrokerBeginsToRequireCertificates(t *testing.T) {
	r := newRig(t, framing{})
	r.login(1, 4, "pump", 0).drop()
	for i, answer := range []string{alert, alert, ticket} {
		r.wait(time.Second)
		c := r.dial(1)
		c.client.raw(clientHello)
		c.broker.raw(serverHello)
		c.client.raw(finished)
		if v := (health.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}).Judge()[0]; v.IsFailure != (i > 0) {
			t.Errorf("after %d refusals, the verdict is %+v", i, v)
		}
		c.broker.raw(answer)
	}
	r.want(letIn)
}

func TestSignedHandshakeCountsAsTLS(t *testing.T) {
	const flagsExchange = parsers.FlagACK | 0x80
	for reply, want := range map[string]string{
		"":            `no .* hung up on 10.1.0.1 \("pump"\) .* without a reply \| check`,
		connack(4, 5): `no .* refused the login of 10.1.0.1 \("pump"\)`,
	} {
		r := newRig(t, framing{})
		r.isSplit = true
		stayEncrypted := func(c *connection) {
			c.client.raw(clientHello)
			c.broker.raw(serverHello)
		}
		stayEncrypted(r.dial(2))
		c := r.dial(1)
		question, answer := c.client, c.broker // These copies leave the stream's positions as they are.
		question.send(flagsExchange, "a question")
		answer.send(flagsExchange, "an answer")
		c.client.write(connect(4, "pump"))
		c.broker.raw(reply)
		c.drop()
		r.want(want)
		stayEncrypted(r.dial(1))
		r.want(hidden)
	}
}
