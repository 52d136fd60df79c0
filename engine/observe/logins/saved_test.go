package logins_test

import (
	"testing"
	"time"

	"sheaf/engine/observe/logins"
)

// restart gives both gateways new tables, and a clock that begins again.
func (r *rig) restart() {
	before := r.now
	r.now = time.Second
	for _, g := range []*gateway{&r.site, &r.hub} {
		saved := g.table.Save(before)
		g.table = logins.Table{}
		g.table.Init(r.tableConfig())
		g.table.Restore(r.now, saved)
	}
	r.resume()
}

func TestConnectedClientsCountAfterARestart(t *testing.T) {
	const level = 4
	r := newRig(t, framing{})
	r.isSplit = true
	pump := r.login(1, level, "pump", 0)
	pump.client.write(publish(level, "t", 7))
	pump.broker.write(puback(7, ""))
	valve := r.login(2, level, "valve", 0)
	r.login(3, level, "gone", 0).leave()

	r.restart()
	r.wait(2 * time.Hour)
	r.want(`yes 10.2.0.10:1883 let 2 clients in \(2 connected now\) and acknowledged 1 message \|`)

	pump.client.write(publish(level, "t", 8))
	pump.broker.write(puback(8, ""))
	valve.leave()
	r.want(`yes .*\(1 connected now\) and acknowledged 2 messages \|`)

	r.hasLostStreams = true
	r.restart()
	r.want(nothing)
}
