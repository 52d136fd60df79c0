package engine

import (
	"cmp"
	"errors"
	"path/filepath"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/bill/ledger"
	"sheaf/engine/config"
	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// An account keeps the month's bytes and the peers' bills in their files, and the recent totals in memory.
type account struct {
	path    *packetPath
	history observe.History
}

// newAccount needs the open tunnel. The files are opened by configure.
func newAccount(path *packetPath) *account {
	if err := adoptCounts(path.cfg); err != nil {
		path.log.Warn("cannot move the month's counts from memory to flash; counting restarts without them", "err", err)
	}
	return &account{path: path}
}

// adoptCounts moves the month file and the bills file to OpenWrt's flash, if they are still in its memory.
func adoptCounts(cfg *Config) error {
	besideBills := cmp.Or(config.StatePath(cfg, tunnel.Fingerprint{}), config.DefaultMonthFile)
	return errors.Join(
		durable.MoveToFlash(cfg.MonthPath(), filepath.Dir(config.DefaultMonthFile)),
		durable.MoveToFlash(config.BillsPath(cfg), filepath.Dir(besideBills)),
	)
}

// configure applies the billing day and the gateway's own tariff, and opens the files.
func (a *account) configure(cfg *Config) error {
	day := bill.Day(1)
	if cfg.BillingDay != nil {
		day = *cfg.BillingDay
	}
	return a.path.peers.Bills.Configure(ledger.Config{
		Day:       day,
		Tariff:    cfg.Tariff(),
		BillsFile: config.BillsPath(cfg),
		MonthFile: cfg.MonthPath(),
	}, time.Now())
}

// countLink brings the ledger up to date. It returns the totals of the peers and of the whole link.
func (a *account) countLink() (status.Totals, status.LinkTotal) {
	totals := a.path.peers.Totals()
	link := status.LinkTotal{Setup: totals.Setup}
	link.Sent, link.Received = a.path.tunnel.Total()
	a.path.peers.Bills.CountLink(link.Sent + link.Received)
	return totals, link
}

// update adds the present totals to the history and to the bills.
func (a *account) update() {
	totals, _ := a.countLink()
	a.history.Add(a.path.clock.Now(), totals)
	a.path.peers.Bills.Update(time.Now(), a.path.clock.Now())
}

// Close saves the last counts.
func (a *account) Close() error {
	a.countLink()
	a.path.peers.PollHeard()
	a.path.peers.Bills.Close()
	return nil
}
