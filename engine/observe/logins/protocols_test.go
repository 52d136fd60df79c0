package logins_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
)

// method returns a frame of AMQP 0-9-1.
func method(class, id int, arguments string) string {
	const connectionClass = 10
	channel := btoi(class != connectionClass)
	return "\x01" + number(channel) + "\x00\x00" + text(number(class)+number(id)+arguments) + "\xce"
}

// amqpClose returns the arguments of a close, whose text repeats the password.
func amqpClose(code int) string { return number(code) + "\x07" + secret + number(0) + number(0) }

// performative returns a frame of AMQP 1.0.
func performative(kind, code byte, list string) string {
	return string([]byte{0, 0, 0, byte(11 + len(list)), 2, kind, 0, 0, 0, 0x53, code}) + list
}

const (
	upgradeFields = "Upgrade: websocket\r\n\r\n"
	upgrade       = "GET /?token=" + secret + " HTTP/1.1\r\n" + upgradeFields
	upgraded      = "HTTP/1.1 101 Switching Protocols\r\n" + upgradeFields
	natsInfo      = `INFO {"server_id":"a","max_payload":1048576}` + "\r\n"
	natsConnect   = `CONNECT {"verbose":false,"pass":"` + secret + `"}` + "\r\n"
	amqp1Header   = "AMQP\x03\x01\x00\x00"
)

func httpError(code int) string { return fmt.Sprintf("HTTP/1.1 %d %s\r\n\r\n%[2]s", code, secret) }

func closeFrame(code int) string { return "\x88\x09" + number(code) + secret }

// A dialect is a login in another protocol than MQTT.
type dialect struct {
	port int
	// opening has the server's and the client's messages in turn, up to the client's last step.
	opening             []string
	acceptance, refusal string
	reason              string
	// request and answer are sent after the login.
	request, answer string
}

var dialects = map[string]dialect{
	"NATS": {
		port: 4222, opening: []string{natsInfo, natsConnect + "PING\r\n"},
		acceptance: "PONG\r\n", refusal: "-ERR 'Authorization Violation " + secret + "'\r\n", reason: "authorization violation",
		request: "PUB t 1\r\nx\r\n", answer: "MSG t 1 1\r\nx\r\n",
	},
	"AMQP 0-9-1": {
		port: 5672,
		opening: []string{
			"", "AMQP\x00\x00\x09\x01",
			method(10, 10, "\x00\x09\x00\x00\x00\x00\x00\x00\x00\x05PLAIN\x00\x00\x00\x05en_US"),
			method(10, 11, "\x00\x00\x00\x00\x05PLAIN\x00\x00"+text("\x00u\x00"+secret)+"\x05en_US"),
			method(10, 30, "\x00\x00\x00\x02\x00\x00\x00\x3c"), method(10, 40, "\x01/\x00\x00"),
		},
		acceptance: method(10, 41, "\x00"), refusal: method(10, 50, amqpClose(403)), reason: `access refused \(reply code 403\)`,
		request: method(20, 10, "\x00"), answer: method(20, 11, "\x00\x00\x00\x00"),
	},
	"AMQP 1.0": {
		port:       5672,
		opening:    []string{"", amqp1Header, amqp1Header + performative(1, 0x40, "\x45"), performative(1, 0x41, "\x45")},
		acceptance: performative(1, 0x44, "\xc0\x03\x01\x50\x00") + performative(0, 0x10, "\x45") + performative(0, 0x11, "\x45"),
		refusal:    performative(1, 0x44, "\xc0\x03\x01\x50\x01"), reason: `authentication failed \(SASL code 1\)`,
		request: performative(0, 0x11, "\x45"), answer: performative(0, 0x11, "\x45"),
	},
	"STOMP": {
		port: 61613, opening: []string{"", "CONNECT\naccept-version:1.2\npasscode:" + secret + "\n\n\x00"},
		acceptance: "CONNECTED\nversion:1.2\n\n\x00\n", refusal: "ERROR\nmessage:" + secret + "\n\n" + secret + "\x00\n",
		reason:  "it sent an ERROR frame",
		request: "SEND\ndestination:t\n\nx\x00", answer: "MESSAGE\ndestination:t\nmessage-id:1\n\nx\x00",
	},
}

var plainWebSocket = dialect{
	port: 9001, opening: []string{"", upgrade},
	acceptance: upgraded, refusal: httpError(401), reason: `Unauthorized \(HTTP status 401\)`,
}

// begin opens a connection, and sends a login up to the client's last step.
func (r *rig) begin(device int, d dialect) *connection {
	r.serverPort = d.port
	c := r.dial(device)
	if r.framing.isWebSocket {
		c.openWebSocket()
	}
	for i, message := range d.opening {
		if message != "" {
			[]*side{&c.broker, &c.client}[i%2].write(message)
		}
	}
	return c
}

func (c *connection) openWebSocket() {
	c.client.raw(upgrade)
	c.broker.raw(upgraded)
	c.client.isFramed, c.broker.isFramed = true, true
}

func (r *rig) enter(device int, d dialect) *connection {
	c := r.begin(device, d)
	c.broker.write(d.acceptance)
	return c
}

// dialectScripts holds what must work in every dialect, framing and mode.
var dialectScripts = map[string]func(r *rig, d dialect){
	"accepted": func(r *rig, d dialect) {
		c := r.begin(1, d)
		r.want("unknown only the TCP connection")
		c.broker.write(d.acceptance)
		r.want(`yes .* let 1 client in \(1 connected now\) \|`)
		r.wait(time.Minute)
		r.want(`yes .* let 1 client in \(1 connected now\) \|`)
		c.client.close()
		c.broker.close()
		r.want(`yes .* let 1 client in \(0 connected now\) \|`)
		r.wait(status.Recent)
		r.want(nothing)
	},
	"programs at one address": func(r *rig, d dialect) {
		for range 10 {
			r.enter(1, d)
		}
		r.want(`yes .* let 10 clients in \(10 connected now\) \|`)
	},
	"refused and corrected": func(r *rig, d dialect) {
		r.enter(2, d)
		c := r.begin(1, d)
		c.broker.write(d.refusal)
		c.drop()
		r.want(`no .* refused the (login|WebSocket upgrade) of 10.1.0.1 0 s ago: ` + d.reason + ` \| .*password`)
		r.enter(1, d)
		r.wait(3 * second)
		r.want(`yes .* let 2 clients in`)
	},
	"closed": func(r *rig, d dialect) {
		r.begin(1, d).drop()
		r.want(`no .* hung up on 10.1.0.1 `)
	},
	"unanswered": func(r *rig, d dialect) {
		r.begin(1, d)
		r.wait(3*second - 1)
		r.want("unknown")
		r.wait(1)
		r.want(`no .* did not answer 10.1.0.1 `)
	},
	"the broker restarts": func(r *rig, d dialect) {
		all := []*connection{r.enter(1, d), r.enter(1, d), r.enter(1, d), r.enter(1, d)}
		r.wait(time.Minute)
		for _, c := range all {
			c.drop()
		}
		r.want(`yes .*\(0 connected now\)`)
	},
	"dropped again and again": func(r *rig, d dialect) {
		for range 3 {
			r.wait(second)
			r.enter(1, d).drop()
		}
		r.want(`no .* disconnected 10.1.0.1 0 s ago, and has done so 3 times: it keeps closing the connection \|`)
	},
}

func TestDialects(t *testing.T) {
	run := func(name string, d dialect, framingNames ...string) {
		for scriptName, script := range dialectScripts {
			for _, framingName := range framingNames {
				for _, isSplit := range []bool{false, true} {
					t.Run(fmt.Sprint(name, "/", scriptName, "/", framingName, "/split=", isSplit), func(t *testing.T) {
						r := newRig(t, framings[framingName])
						r.isSplit = isSplit
						script(r, d)
					})
				}
			}
		}
	}
	for name, d := range dialects {
		run(name, d, "TCP", "another port", "WebSocket")
	}
	run("WebSocket", plainWebSocket, "TCP", "another port")
}

func TestLoginInPieces(t *testing.T) {
	for name, d := range dialects {
		for _, framingName := range []string{"TCP in pieces", "WebSocket in pieces"} {
			t.Run(name+"/"+framingName, func(t *testing.T) {
				r := newRig(t, framings[framingName])
				c := r.begin(1, d)
				for b := range slices.Chunk([]byte(d.refusal), 2) {
					c.broker.write(string(b))
				}
				r.want(`no .* refused the login of 10.1.0.1 0 s ago: ` + d.reason)
			})
		}
	}
}

func TestIdleClientOfAnotherProtocolStaysConnected(t *testing.T) {
	r := newRig(t, framing{})
	r.isSplit = true
	r.enter(1, dialects["NATS"])
	r.enter(2, plainWebSocket)
	r.wait(24 * time.Hour)
	r.want(`yes .*\(2 connected now\) \|`)
}

func TestMessagesShowALoginThatWasNotSeen(t *testing.T) {
	for name, d := range dialects {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{})
			r.serverPort = d.port
			c := connection{side{r: r}, side{r: r}}
			c.broker.Down = true
			c.client.write(d.request)
			r.want(nothing)
			c.broker.write(d.answer)
			r.want(`yes .*\(1 connected now\)`)
		})
	}
}

func TestLostAnswerIsNoVerdict(t *testing.T) {
	r := newRig(t, framing{})
	d := dialects["STOMP"]
	c := r.begin(1, d)
	c.broker.Seq += uint32(len(d.acceptance))
	c.broker.write(d.answer)
	r.wait(time.Minute)
	r.want("unknown only the TCP connection")
	c.client.write(d.request)
	r.want("yes")
}

func TestErrorsAfterTheLogin(t *testing.T) {
	nats, amqp := dialects["NATS"], dialects["AMQP 0-9-1"]
	for name, c := range map[string]struct {
		dialect       dialect
		message, want string
	}{
		"publish":         {nats, "-ERR 'Permissions Violation for Publish to \"t\"'\r\n", "no .* refused a message of .*permit the topic"},
		"subscription":    {nats, "-ERR 'Permissions Violation for Subscription to \"t\"'\r\n", "no .* refused a subscription of"},
		"expiry":          {nats, "-ERR 'User Authentication Expired'\r\n", "no .* disconnected .* have expired"},
		"stale":           {nats, "-ERR 'Stale Connection'\r\n", "yes"},
		"exchange":        {amqp, method(20, 40, amqpClose(403)), `no .* refused a request of .*\(reply code 403\)`},
		"no such queue":   {amqp, method(20, 40, amqpClose(404)), "yes"},
		"internal error":  {amqp, method(10, 50, amqpClose(541)), "no .* disconnected .*: reply code 541"},
		"shutdown":        {amqp, method(10, 50, amqpClose(320)), "yes"},
		"destination":     {dialects["STOMP"], dialects["STOMP"].refusal, "no .* refused a request of .*ERROR frame"},
		"message too big": {plainWebSocket, closeFrame(1009), `no .* disconnected .*\(WebSocket close code 1009\)`},
		"going away":      {plainWebSocket, closeFrame(1001), "yes"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{hasOtherPort: true})
			conn := r.enter(1, c.dialect)
			r.wait(time.Minute)
			conn.broker.raw(c.message)
			r.want(c.want)
		})
	}
}

func TestGoodbyesAreNoDrops(t *testing.T) {
	for name, c := range map[string]struct {
		dialect        dialect
		client, broker string
	}{
		"AMQP":            {dialects["AMQP 0-9-1"], method(10, 50, amqpClose(200)), method(10, 51, "")},
		"STOMP":           {dialects["STOMP"], "DISCONNECT\nreceipt:1\n\n\x00\n", "RECEIPT\nreceipt-id:1\n\n\x00"},
		"an echoed code":  {plainWebSocket, "\x88\x82\x00\x00\x00\x00" + number(4000), closeFrame(4000)},
		"a short service": {plainWebSocket, "", closeFrame(1000)},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{hasOtherPort: true})
			for range 4 {
				conn := r.enter(1, c.dialect)
				r.wait(3 * second)
				conn.client.raw(c.client)
				conn.broker.raw(c.broker)
				conn.drop()
			}
			r.want(`yes .* let 1 client in`)
		})
	}
}

func TestNATS(t *testing.T) {
	greet := func(r *rig, port int) *connection {
		r.serverPort = 4222
		c := r.dialFrom(1, port)
		c.broker.raw(natsInfo)
		return c
	}
	const full = "-ERR 'maximum connections exceeded'\r\n"
	for name, script := range map[string]func(r *rig){
		"a login without a PING has no answer": func(r *rig) {
			c := greet(r, 1)
			c.client.raw(natsConnect + "SUB t 1\r\n")
			r.wait(time.Minute)
			r.want("unknown only the TCP connection")
			c.broker.raw("PING\r\n")
			r.want("yes")
		},
		"a full server refuses before the login": func(r *rig) {
			greet(r, 1).broker.raw(full)
			r.want("no .* refused the login of .* maximum connections exceeded")
		},
		"a probe and a port check are no clients": func(r *rig) {
			greet(r, -12000).broker.raw(full)
			c := greet(r, 1)
			c.broker.raw("-ERR 'Authentication Timeout'\r\n")
			c.drop()
			r.want(nothing)
		},
		"TLS begins after the greeting": func(r *rig) {
			c := greet(r, 1)
			c.client.raw(clientHello)
			c.broker.raw(serverHello)
			r.wait(time.Minute)
			r.want(hidden)
		},
		"a message is sent with the login": func(r *rig) {
			c := greet(r, 1)
			c.client.raw(natsConnect + "PUB t 1\r\nx\r\nPING\r\n")
			c.broker.raw("-ERR 'Permissions Violation for Publish to \"t\"'\r\nPONG\r\n")
			r.want("no .* refused a message of")
		},
	} {
		t.Run(name, func(t *testing.T) { script(newRig(t, framing{})) })
	}
}

func TestConnectionOfAMQP10WithoutASessionIsIn(t *testing.T) {
	r := newRig(t, framing{})
	open := performative(0, 0x10, "\x45")
	d := dialect{port: 5672, opening: []string{"", "AMQP\x00\x01\x00\x00" + open}, acceptance: "AMQP\x00\x01\x00\x00" + open}
	r.enter(1, d)
	r.wait(time.Minute)
	r.want("yes")
	r.enter(2, d).broker.raw(performative(0, 0x18, "\x45"))
	r.want("no .* refused the login of 10.1.0.2 ")
}

func TestWebSocket(t *testing.T) {
	for name, script := range map[string]func(r *rig){
		"an allow list": func(r *rig) {
			r.begin(1, plainWebSocket).broker.raw(httpError(403))
			r.want(`no .* upgrade of 10.1.0.1 0 s ago: Forbidden \(HTTP status 403\) \| if the server admits only certain addresses`)
		},
		"a proxy drops the upgrade": func(r *rig) {
			r.begin(1, plainWebSocket).broker.raw(httpError(200))
			r.want(`no .*: HTTP status 200 \| .* Upgrade and Connection`)
		},
		"the request is repeated with credentials": func(r *rig) {
			c := r.begin(1, plainWebSocket)
			c.broker.raw(httpError(401))
			c.client.raw(upgrade)
			c.broker.raw(upgraded)
			r.wait(3 * second)
			r.want("yes")
		},
		"an ordinary request is no login": func(r *rig) {
			c := r.begin(1, dialect{port: 9001, opening: []string{"", "GET / HTTP/1.1\r\n\r\n"}})
			c.broker.raw(httpError(403))
			c.drop()
			r.want("unknown")
		},
		"the program refuses its own login": func(r *rig) {
			for i := range 2 {
				c := r.dial(1)
				c.openWebSocket()
				c.client.write(`{"type":"connection_init","payload":{"token":"` + secret + `"}}`)
				r.want([]string{"yes", "no"}[i])
				r.wait(3*second - 1)
				c.broker.raw(closeFrame(4403))
				c.drop()
				r.want("no .* refused the login of 10.1.0.1 0 s ago: WebSocket close code 4403")
			}
		},
		"an unreadable answer may be a refusal": func(r *rig) {
			const deflated = "\xc1\x05\x72\x0d\x0a\xf2\x0f"
			for i := range 2 {
				c := r.dial(1)
				c.openWebSocket()
				c.client.raw("\xc1\x83\x00\x00\x00\x00\x72\xf6\xf7")
				r.want([]string{"yes", "unknown"}[i])
				c.broker.raw(deflated + closeFrame(1000))
				c.drop()
				r.want("unknown .* compressed")
			}
		},
		"a later refusal outlasts an earlier upgrade": func(r *rig) {
			r.enter(1, plainWebSocket)
			r.wait(10 * second)
			r.begin(1, plainWebSocket).broker.raw(httpError(401))
			r.want("no .* 401")
		},
		"the port expects TLS": func(r *rig) {
			r.begin(1, plainWebSocket).broker.raw("\x15\x03\x03\x00\x02\x02\x46")
			r.want("no .* expects TLS")
		},
		"a client of MQTT gets in after a refusal": func(r *rig) {
			r.begin(1, plainWebSocket).broker.raw(httpError(403))
			r.framing.isWebSocket = true
			r.login(1, 4, "pump", 0)
			r.want("yes .* let 1 client in")
		},
	} {
		t.Run(name, func(t *testing.T) { script(newRig(t, framing{hasOtherPort: true})) })
	}
}

// A hub stops ending the TLS of a device that does not get in, which hides the next refusals.
func TestRefusalStandsUntilAnEncryptedConnectionLasts(t *testing.T) {
	for stay, want := range map[time.Duration]string{3*second - 1: "no .* 403", 3 * second: hidden} {
		r := newRig(t, framing{})
		r.begin(1, plainWebSocket).broker.raw(httpError(403))
		r.wait(second)
		c := r.dial(1)
		c.client.raw(clientHello)
		c.broker.raw(serverHello)
		c.client.raw(finished + encrypted(300))
		c.broker.raw(ticket + encrypted(300))
		r.wait(stay)
		c.client.close()
		c.broker.close()
		r.want(want)
	}
}

func TestIncompleteLoginsAreBounded(t *testing.T) {
	const size, bound = reply.MaxMessage / 2, 64 << 10
	r := newRig(t, framing{})
	d := dialects["STOMP"]
	begin := func(device int) *connection {
		c := r.begin(device, d)
		c.broker.raw("ERROR\n\n" + strings.Repeat("x", size-len("ERROR\n\n")))
		return c
	}
	var all []*connection
	for i := range bound / size {
		all = append(all, begin(2+i))
	}

	begin(1).broker.raw("\x00")
	r.want("unknown")
	all[0].client.reset()
	begin(1).broker.raw("\x00")
	r.want("no .* refused the login of 10.1.0.1 0 s")
}

func TestDeviceWithGeneratedIdentifiersCountsOnce(t *testing.T) {
	r := newRig(t, framing{})
	for i := range 20 {
		c := r.login(1, 4, fmt.Sprintf("ESP32Client-%04x", uint16(i)*0x9e37), 0)
		c.client.write(publish(4, "t", 1))
		c.broker.write(puback(1, ""))
		c.leave()
	}
	r.want(`yes .* let 1 client in \(0 connected now\) and acknowledged 20 messages`)
	var programs []*connection
	for i := range 3 {
		programs = append(programs, r.login(2, 4, fmt.Sprint("program-", i), 0))
	}
	r.want(`yes .* let 4 clients in \(3 connected now\)`)
	for _, c := range programs {
		c.leave()
	}
	r.want(`yes .* let 4 clients in \(0 connected now\)`)
}
