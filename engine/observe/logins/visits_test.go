package logins_test

import (
	"testing"
	"time"

	"sheaf/engine/health"
	"sheaf/engine/status"
)

// An exchange is what the hosts send in turn on one connection. The client begins.
type exchange []string

const (
	redisSubscribe = "*2\r\n$9\r\nSUBSCRIBE\r\n$4\r\nnews\r\n"
	redisPublish   = "*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$2\r\n21\r\n"
	httpGet        = "GET /events HTTP/1.1\r\nHost: example.net\r\n\r\n"
	httpHead       = "HEAD /events HTTP/1.1\r\nHost: example.net\r\n\r\n"
	httpPost       = "POST /write HTTP/1.1\r\nHost: example.net\r\nContent-Length: 2\r\n\r\n21"

	unseen     = `unknown only the TCP connection [^;]*\|`
	keepEnding = "unknown only the TCP connection .*; the connections of 10.1.0.1 keep ending at once"
	allErrors  = `no 10.2.0.10:6379 turned away 10.1.0.1 0 s ago, and \d connections in a row have ended at once: each was answered with an error`
	usedToStay = "no .* the client used to stay connected"
)

var (
	noAuth   = exchange{redisSubscribe, "-NOAUTH Authentication required.\r\n"}
	anyOther = exchange{"\x00\x00\x00\x08 who", "\x00\x00\x00\x08 no."}
)

func response(status string) string { return "HTTP/1.1 " + status + "\r\nContent-Length: 0\r\n\r\n" }

func newRedisRig(t *testing.T) *rig {
	r := newRig(t, framing{})
	r.serverPort = 6379
	return r
}

// talk leaves the connection open.
func (r *rig) talk(e exchange) *connection {
	c := r.dial(1)
	for i, bytes := range e {
		[]*side{&c.client, &c.broker}[i%2].raw(bytes)
	}
	return c
}

// visit makes n connections, which the client closes at once.
func (r *rig) visit(n int, gap time.Duration, e exchange) {
	for range n {
		r.wait(gap)
		c := r.talk(e)
		c.client.close()
		c.broker.close()
	}
}

func TestOnlyVisitsThatEndWithAnErrorAreAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		exchange exchange
		want     string
	}{
		"Redis without the password": {noAuth, allErrors + ` \|`},
		"HTTP 400":                   {exchange{httpPost, response("400 Bad Request")}, allErrors},
		"HTTP 401":                   {exchange{httpGet, response("401 Unauthorized")}, allErrors + ` \(HTTP status 401\)`},
		"HTTP 502":                   {exchange{httpPost, response("100 Continue"), "21", response("502 Bad Gateway")}, allErrors},
		"a proxy without its server": {exchange{httpHead, response("502 Bad Gateway")}, allErrors},

		"a ping without the password": {exchange{"*1\r\n$4\r\nPING\r\n", noAuth[1]}, unseen},
		"an inline ping without it":   {exchange{"PING\r\n", noAuth[1]}, unseen},
		"a check with HEAD":           {exchange{httpHead, response("403 Forbidden")}, unseen},
		"a check with OPTIONS":        {exchange{"OPTIONS / HTTP/1.0\r\n\r\n", response("405 Not Allowed")}, unseen},
		"a check of the root":         {exchange{"GET / HTTP/1.0\r\n\r\n", response("401 Unauthorized")}, unseen},
		"a health check of Redis":     {exchange{"PING\r\n", "+PONG\r\n"}, unseen},
		"a health check of TCP":       {nil, nothing},
		"an error before a publish":   {exchange{"*1\r\n$5\r\nHELLO\r\n", "-ERR unknown command\r\n", redisPublish, ":1\r\n"}, unseen},
		"a request of HTTP":           {exchange{httpPost, response("204 No Content")}, unseen},
		"a poll for nothing":          {exchange{httpGet, response("404 Not Found")}, unseen},
		"a challenge":                 {exchange{httpGet, response("401 Unauthorized"), httpGet, response("200 OK")}, unseen},
		"another protocol":            {anyOther, keepEnding},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRedisRig(t)
			r.visit(9, 2*second, c.exchange)
			r.want(c.want)
		})
	}
}

func TestRunOfErrorsEnds(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"with a success": func(r *rig) { r.visit(1, second, exchange{redisPublish, ":1\r\n"}) },
		"with a connection that lasts": func(r *rig) {
			r.talk(anyOther)
			r.wait(10*second - 1)
			r.want("no ")
			r.wait(1)
		},
		"when the client gives up": func(r *rig) {
			r.wait(15*second - 1)
			r.want("no ")
			r.wait(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRedisRig(t)
			r.talk(anyOther) // Another program's older connection proves nothing.
			r.visit(4, 3*second, noAuth)
			r.want(unseen)
			r.visit(1, 3*second, noAuth)
			r.want(allErrors)
			if c := (health.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}).Reached(); c != nil {
				t.Errorf("%+v counts as having reached its server", c)
			}

			end(r)
			r.want(unseen)
		})
	}
}

func TestVisitsAfterAStay(t *testing.T) {
	stay := func(r *rig, length time.Duration) *connection {
		c := r.talk(anyOther)
		r.wait(length)
		return c
	}
	for name, c := range map[string]struct {
		before func(*rig)
		want   string
	}{
		"that the server has ended": {func(r *rig) { stay(r, time.Minute).drop() }, usedToStay},
		"that was too short":        {func(r *rig) { stay(r, time.Minute-1).drop() }, keepEnding},
		"that the client has ended": {func(r *rig) { stay(r, time.Minute).client.reset() }, keepEnding},
		"long ago": {func(r *rig) {
			stay(r, time.Minute).drop()
			r.wait(status.Recent)
		}, keepEnding},
		"beside a health check": {func(r *rig) {
			c := stay(r, time.Minute)
			r.visit(1, 0, anyOther)
			c.drop()
		}, keepEnding},
		"between two rare health checks": {func(r *rig) {
			r.visit(1, second, anyOther)
			r.wait(second)
			stay(r, 2*time.Minute).drop()
		}, keepEnding},
		"long after a visit": {func(r *rig) {
			r.visit(1, second, anyOther)
			stay(r, status.Recent).drop()
		}, usedToStay},
		"that was a long poll": {func(r *rig) {
			c := stay(r, time.Minute)
			c.broker.raw(anyOther[1])
			c.drop()
		}, keepEnding},
		"with a rare message": {func(r *rig) {
			c := stay(r, time.Minute)
			c.broker.raw(anyOther[1])
			r.wait(second)
			c.drop()
		}, usedToStay},
		"of a program that has returned": {func(r *rig) {
			stay(r, time.Minute).drop()
			r.talk(anyOther)
		}, keepEnding},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRedisRig(t)
			c.before(r)
			r.visit(9, 2*second, anyOther)
			r.want(c.want)
		})
	}
}

// The client's second connection begins before the server has closed the first one.
func TestChallengesBeforeLongPollsAreNoProblem(t *testing.T) {
	r := newRedisRig(t)
	for range 9 {
		challenged := r.talk(exchange{httpGet, response("401 Unauthorized")})
		challenged.client.close()
		poll := r.talk(exchange{httpGet})
		r.wait(second)
		challenged.broker.close()
		r.want(unseen)

		r.wait(20 * second)
		poll.broker.raw(response("200 OK"))
		poll.drop()
	}
}

func TestVisitsWithTLSAfterAStay(t *testing.T) {
	login, answer, disconnect := encrypted(60), encrypted(21), encrypted(19)
	for name, c := range map[string]struct {
		rest exchange
		want string
	}{
		"a refused login":     {exchange{alert, alert}, usedToStay},
		"a message":           {exchange{encrypted(30) + alert, alert}, "unknown "},
		"an answered message": {exchange{encrypted(30), answer, disconnect + alert, alert}, "unknown "},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{})
			opening := exchange{clientHello, serverHello, finished + login, answer}
			stay := r.talk(opening)
			r.wait(time.Minute)
			stay.broker.raw(alert)
			stay.drop()

			r.visit(9, 2*second, append(opening, c.rest...))
			r.want(c.want)
		})
	}
}
