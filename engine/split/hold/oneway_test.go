package hold

import (
	"testing"
	"time"

	"sheaf/engine/config/topicfilter"
	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

const (
	stompSend     = "SEND\ndestination:level\n\nx\x00"
	stompAlarm    = "SEND\ndestination:alarm.fire\n\nx\x00"
	amqpHeader    = "\x02\x00\x01\x00\x00\x00\x0e\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\xce"
	confirmSelect = "\x01\x00\x01\x00\x00\x00\x05\x00\x55\x00\x0a\x00\xce"
)

// stompLogin agrees on the client's heart-beats, in milliseconds.
func stompLogin(interval string) login {
	return login{61613, "CONNECT\nheart-beat:" + interval + ",0\n\n\x00", "CONNECTED\nheart-beat:0," + interval + "\n\n\x00"}
}

func webSTOMPLogin(interval string) login {
	const headers = "Upgrade: websocket\r\nSec-WebSocket-Protocol: v12.stomp\r\n\r\n"
	l := stompLogin(interval)
	return login{15674, "GET /ws HTTP/1.1\r\n" + headers + inFrame(l.sent), "HTTP/1.1 101 OK\r\n" + headers + "\x81" + withLength(1, l.received)}
}

func TestMessagesThatNothingAnswers(t *testing.T) {
	const window = 200 * ms
	oneWay := func(wait, reveal time.Duration) stream.Delivery {
		return stream.Delivery{Wait: wait, Kind: stream.OneWay, MaxReveal: reveal}
	}
	request := stream.Delivery{Wait: window, Kind: stream.Request}
	alarm := viaAMQP("", "alarm.fire").message
	for name, test := range map[string]struct {
		login     login
		hasAlarms bool
		silence   time.Duration
		parts     []string // The last part is judged.
		want      stream.Delivery
	}{
		"AMQP":                     {amqpLogin(0), true, sec, []string{amqpPublish + amqpHeader + amqpBody}, oneWay(window, 0)},
		"AMQP's method alone":      {amqpLogin(0), true, sec, []string{amqpPublish}, oneWay(window, 0)},
		"AMQP's body alone":        {amqpLogin(0), true, sec, []string{amqpPublish, amqpHeader, amqpBody}, oneWay(window, 0)},
		"AMQP with confirms":       {amqpLogin(0), true, sec, []string{confirmSelect, amqpPublish + amqpHeader + amqpBody}, request},
		"AMQP's urgent body":       {amqpLogin(0), true, sec, []string{alarm, amqpHeader, amqpBody}, urgent},
		"STOMP":                    {stompLogin("0"), true, sec, []string{stompAlarm, stompSend}, oneWay(window, 0)},
		"STOMP with a receipt":     {stompLogin("0"), true, sec, []string{"SEND\ndestination:a\nreceipt:1\n\n\x00"}, request},
		"STOMP beside an alarm":    {stompLogin("0"), true, sec, []string{stompAlarm + stompSend}, urgent},
		"STOMP's cut alarm":        {stompLogin("0"), true, sec, []string{stompAlarm[:9], stompAlarm[9:]}, urgent},
		"STOMP before CONNECTED":   {login{port: 61613, sent: stompLogin("0").sent}, true, sec, []string{stompSend}, request},
		"MQTT at QoS 0":            {webSocketLogin(0), true, sec, []string{inFrame(publish0)}, oneWay(window, 0)},
		"MQTT at QoS 1":            {webSocketLogin(0), true, sec, []string{inFrame(publish1)}, request},
		"STOMP in WebSocket":       {webSTOMPLogin("0"), false, sec, []string{inFrame(stompSend)}, oneWay(prompt.Wait, 0)},
		"an unknown topic":         {webSTOMPLogin("0"), true, sec, []string{inFrame(stompSend)}, prompt},
		"a keepalive of a minute":  {webSocketLogin(60), true, 1800 * ms, []string{inFrame(publish0)}, oneWay(window, 43*sec)},
		"a short keepalive":        {stompLogin("10000"), true, 1800 * ms, []string{stompSend}, oneWay(window, 3*sec)},
		"the last of the margin":   {stompLogin("10000"), true, 5800 * ms, []string{stompSend}, oneWay(window, minReveal)},
		"no margin":                {stompLogin("10000"), true, 5801 * ms, []string{stompSend}, request},
		"no margin in a WebSocket": {webSTOMPLogin("4000"), false, sec, []string{inFrame(stompSend)}, prompt},
	} {
		c := test.login.start(t, window)
		settings := Settings{Window: time.Minute, ConfirmWindow: window, Burst: prompt.Wait}
		if test.hasAlarms {
			settings.Urgent, _ = topicfilter.Parse([]string{"alarm.#"})
		}
		c.flow.SetPolicy(NewPolicy(settings, builtin.Registry()))
		c.now += test.silence

		var got stream.Delivery
		for _, part := range test.parts {
			got = c.send(part)
		}
		if got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
