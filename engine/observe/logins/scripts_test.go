package logins_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
)

const (
	nothing = "unknown not enough traffic"
	letIn   = `yes 10.2.0.10:1883 let \d+ clients? in`
	second  = time.Second
)

// scripts holds what must work at every protocol level and in every framing.
var scripts = map[string]func(r *rig, level byte){
	"accepted": func(r *rig, level byte) {
		c := r.ask(1, level, "pump")
		r.want("unknown only the TCP connection")
		c.broker.write(connack(level, 0))
		c.client.write(publish(level, "t", 7))
		c.broker.write(puback(7, ""))
		r.wait(time.Minute)
		r.want(`yes 10.2.0.10:1883 let 1 client in \(1 connected now\) and acknowledged 1 message \|`)
		c.leave()
		r.want(`yes .*\(0 connected now\)`)
		r.wait(status.Recent)
		r.want(nothing)
	},
	"one refused among others": func(r *rig, level byte) {
		r.login(1, level, "pump", 0)
		r.login(1, level, "valve\x1b[2J\n", 5)
		r.login(1, level, "meter", 0)
		r.login(2, level, "door", 5)
		r.wait(second)
		r.want(`no 10.2.0.10:1883 refused the login of 10.1.0.1 \("valve\\x1b\[2J\\n"\), 10.1.0.2 \("door"\) 1 s ago: not authorized .*password`)
		r.login(1, level, "valve\x1b[2J\n", 0)
		r.want(`no 10.2.0.10:1883 refused the login of 10.1.0.2 `)
		r.wait(status.Recent)
		r.want(nothing)
	},
	"closed": func(r *rig, level byte) {
		r.ask(1, level, "pump").broker.reset()
		r.ask(2, level, "door").drop()
		r.login(3, level, "meter", 0)
		r.want(`no .* hung up on 10.1.0.1 \("pump"\), 10.1.0.2 \("door"\) .*without a reply \|`)
		r.login(1, level, "pump", 0)
		r.want(letIn)
	},
	"unanswered": func(r *rig, level byte) {
		c := r.ask(1, level, "pump")
		r.wait(3*second - 1)
		r.want("unknown")
		r.wait(1)
		r.want(`no .* did not answer 10.1.0.1 \("pump"\)`)
		c.broker.write(connack(level, 0))
		r.want(letIn)
	},
	"given up": func(r *rig, level byte) {
		r.ask(1, level, "impatient").client.reset()
		c := r.ask(2, level, "patient")
		r.wait(10 * second)
		c.client.close()
		r.wait(time.Minute)
		r.want(`no .* did not answer 10.1.0.2 \("patient"\) 60 s ago`)
		r.login(3, level, "other", 0)
		r.want(letIn)
	},
	"subscription refused": func(r *rig, level byte) {
		c := r.login(1, level, "pump", 0)
		c.client.write(subscribe(level, "a", 1))
		c.broker.write(suback(level, 1, "\x01"))
		r.want(letIn)
		c.client.write(subscribe(level, "b", 2))
		c.client.write(subscribe(level, "c", 3))
		c.broker.write(suback(level, 2, "\x80\x01") + suback(level, 3, "\x00"))
		r.wait(status.Recent)
		c.client.write(message(0xc0))
		r.want(`no .* refused a subscription of 10.1.0.1 \("pump"\)`)
		c.leave()
		r.login(1, level, "pump", 0)
		r.want(letIn)
	},
	"takeover": func(r *rig, level byte) {
		old := r.login(1, level, "pump", 0)
		for i := range 3 {
			r.want(letIn)
			r.wait(10 * second)
			next := r.login(2-i%2, level, "pump", 0)
			old.drop()
			old = next
		}
		r.want(`no .* disconnected 10.1.0.1 \("pump"\), 10.1.0.2 \("pump"\) .* taking over each other's session \| give each`)
		r.wait(time.Minute)
		r.want(letIn)
	},
	"a device that sleeps without a goodbye": func(r *rig, level byte) {
		old := r.login(1, level, "pump", 0)
		for range 5 {
			r.wait(10 * second)
			next := r.login(1, level, "pump", 0)
			old.broker.close()
			old.client.reset()
			old = next
		}
		r.want(letIn)
	},
	"dropped again and again": func(r *rig, level byte) {
		for range 3 {
			r.login(1, level, "polite", 0).leave()
			r.want(letIn)
			r.login(1, level, "pump", 0).drop()
			r.wait(second)
		}
		r.login(1, level, "pump", 0)
		r.want(`no .* disconnected 10.1.0.1 \("pump"\) 1 s ago, and has done so 3 times: it keeps closing`)
		r.wait(15 * second)
		r.want(letIn)
		r.login(1, level, "pump", 0).drop()
		r.want(letIn)
	},
}

func TestScripts(t *testing.T) {
	for name, script := range scripts {
		for framingName, f := range framings {
			for _, level := range []byte{3, 4, 0x84, 5} {
				t.Run(fmt.Sprint(name, "/", framingName, "/", level), func(t *testing.T) { script(newRig(t, f), level) })
			}
		}
	}
}

// wholeScripts needs requests whose packet identifiers are not split.
var wholeScripts = map[string]func(r *rig){
	"one message is never acknowledged": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		for id := 1; id <= 200; id++ {
			c.client.write(publish(4, "t", id))
			if id != 3 {
				c.broker.write(puback(id, ""))
			}
		}
		r.wait(10 * second)
		r.want(letIn)
		r.wait(second)
		r.want(`no .* 10.1.0.1 \("bridge"\) 11 s ago, and has left 1 message unacknowledged`)
		c.client.close()
		c = r.login(1, 4, "bridge", 0)
		r.want("no .* unacknowledged")
		c.client.write(publish(4, "t", 3))
		c.broker.write(message(0x50, number(3)))
		r.want(letIn)
	},
	"more messages than are followed": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		for id := range 100 {
			c.client.write(publish(4, "t", 1+id))
		}
		for id := range 70 {
			c.broker.write(puback(1+id, ""))
		}
		r.want(letIn)
		r.wait(time.Minute)
		r.want("no .* 60 s ago, and has left 30 messages unacknowledged")
		r.resume()
		r.want(letIn)
		for id := range 30 {
			c.broker.write(puback(71+id, ""))
		}
		r.wait(time.Minute)
		r.want(letIn + ".* acknowledged 100 messages")
	},
	"long messages on a slow link": func(r *rig) {
		c := r.login(1, 4, "camera", 0)
		c.broker.write(publish(4, "command", 1)) // On another port, the start of a long message would not be recognised.
		trickle := func(s *side, message string) {
			for b := range slices.Chunk([]byte(message), 1000) {
				s.write(string(b))
				r.wait(second / 2)
			}
			r.want(letIn)
		}
		long := message(0x32, text("t"), number(1), strings.Repeat("x", 50_000))
		trickle(&c.client, long)
		trickle(&c.broker, long)
		r.wait(time.Minute)
		r.want("no .* 1 message unacknowledged")
	},
	"a gateway has stopped": func(r *rig) {
		c := r.login(1, 4, "pump", 0)
		c.client.write(publish(4, "t", 1))
		c.drop()
		r.resume()
		r.want(letIn)
	},
	"a gateway restarts again and again": func(r *rig) {
		for range 4 {
			r.login(1, 4, "pump", 0).drop()
			r.wait(5 * second)
			r.resume()
			r.want(letIn)
		}
	},
	"a gateway returns before the client has closed": func(r *rig) {
		for range 4 {
			c := r.login(1, 4, "pump", 0)
			r.wait(5 * second)
			c.broker.close()
			r.resume()
			c.client.close()
			r.want(letIn)
		}
	},
	"a gateway crashes again and again": func(r *rig) {
		for range 4 {
			c := r.login(1, 4, "pump", 0)
			r.resume()
			c.client.write(publish(4, "t", 1))
			c.broker.reset()
			r.want(letIn)
		}
	},
	"the broker resets connections between outages": func(r *rig) {
		for range 3 {
			c := r.login(1, 4, "pump", 0)
			r.resume()
			c.client.write(publish(4, "t", 1))
			c.broker.write(puback(1, ""))
			c.broker.reset()
		}
		r.want("no .* has done so 3 times")
	},
	"retransmissions and losses": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		again := c.client
		c.client.write(publish(4, "t", 1))
		c.broker.write(puback(1, ""))
		again.write(publish(4, "t", 1))
		r.wait(time.Minute)
		r.want(letIn)
		c.client.write(publish(4, "t", 2))
		c.broker.Seq += 4
		c.broker.write(message(0xd0))
		r.wait(time.Minute)
		r.want(letIn)
		c.client.write(publish(4, "t", 3))
		r.wait(time.Minute)
		r.want("no .* 1 message unacknowledged")
	},
	"message refused": func(r *rig) {
		c := r.login(1, 5, "pump", 0)
		exchange := func(topic, code string) {
			c.client.write(publish(5, topic, 1))
			c.broker.write(puback(1, code))
		}
		exchange("nobody/listens", "\x10")
		r.want(letIn)
		exchange("forbidden", "\x87")
		exchange("permitted", "")
		r.want(`no .* refused a message of 10.1.0.1 \("pump"\) .*not authorized \(reason code 135\) \| permit the topic`)
		exchange("forbidden", "\x00")
		r.want(letIn)
		c.client.write(publish(5, "large", 2))
		c.broker.write(message(0x50, number(2), "\x97\x00"))
		r.want("no .* quota exceeded")
	},
	"closed for a message": func(r *rig) {
		c := r.login(1, 4, "pump", 0)
		c.client.write(publish(4, "t", 1))
		c.broker.reset()
		r.want(`no .* disconnected 10.1.0.1 \("pump"\) .* instead of acknowledging`)
		r.login(1, 4, "pump", 0)
		r.want(letIn)
	},
	"disconnected": func(r *rig) {
		r.login(1, 5, "door", 0).broker.write(message(0xe0, "\x8b"))
		r.want(letIn)
		c := r.login(2, 5, "pump", 0)
		r.wait(time.Minute)
		c.broker.write(message(0xe0, "\x95", properties(5)))
		r.want(`no .* disconnected 10.1.0.2 \("pump"\) .*packet too large`)
		r.login(2, 5, "pump", 0)
		r.want(letIn)
	},
	"copies in one frame": func(r *rig) {
		all := []*connection{r.ask(1, 4, ""), r.ask(2, 4, ""), r.ask(3, 4, "")}
		r.holdsFrames = true
		for _, c := range all {
			c.broker.write(connack(4, 4))
		}
		r.flush()
		r.want("no .* of 10.1.0.1, 10.1.0.2, 10.1.0.3 0 s ago: bad user name or password")
	},
	"generated identifiers": func(r *rig) {
		for i := range 7 {
			r.wait(10 * second)
			r.login(1, 4, fmt.Sprint("ESP32Client-", i), 5)
		}
		r.wait(20 * second)
		r.want(`no .* login of 10.1.0.1 \("ESP32Client-6"\) 20 s`)
		r.login(1, 4, "ESP32Client-7", 0)
		r.want(letIn)
	},
	"generated identifiers that keep being dropped": func(r *rig) {
		for i := range 4 {
			r.login(1, 4, fmt.Sprint("ESP32Client-", i), 0).drop()
		}
		r.want(`no .* disconnected 10.1.0.1 \("ESP32Client-3"\) .* 3 times`)
	},
	"fixed identifiers that take turns": func(r *rig) {
		for range 2 {
			for _, id := range []string{"boiler", "pump", "door", "meter"} {
				r.login(1, 4, id, 5)
			}
		}
		r.want(`no .* login of (10.1.0.1 \("\w+"\),? ){4}0 s`)
	},
	"renamed": func(r *rig) {
		r.login(2, 4, "device-broken", 5)
		r.login(2, 4, "device-worker", 0)
		r.want(`no .* login of 10.1.0.2 \("device-broken"\) 0`)
		r.wait(time.Minute)
		r.want(letIn)
	},
	"identifier corrected": func(r *rig) {
		r.login(1, 4, "", 2)
		r.want("no .* identifier not valid")
		r.login(1, 4, "pump", 0)
		r.want(letIn)
	},
	"long identifier": func(r *rig) {
		r.login(1, 4, strings.Repeat("x", 129), 5)
		r.want(`no .* \("x{128}"\)`)
	},
}

func TestWholeScripts(t *testing.T) {
	for name, script := range wholeScripts {
		for _, framingName := range []string{"TCP", "another port", "WebSocket"} {
			t.Run(name+"/"+framingName, func(t *testing.T) { script(newRig(t, framings[framingName])) })
		}
	}
}
