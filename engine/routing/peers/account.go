package peers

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

// An Account keeps the month's bytes and the peers' bills in their files, and the recent totals in memory.
type Account struct {
	peers   *Set
	tunnel  *tunnel.Tunnel
	clock   Clock
	history observe.History
}

// NewAccount takes the configuration at start-up. The files are opened by Configure.
func NewAccount(cfg *config.Config, peers *Set, t *tunnel.Tunnel, clock Clock) *Account {
	if err := adoptCounts(cfg); err != nil {
		peers.log.Warn("cannot move the month's counts from memory to flash; counting restarts without them", "err", err)
	}
	return &Account{peers: peers, tunnel: t, clock: clock}
}

// adoptCounts moves the month file and the bills file to OpenWrt's flash, if they are still in its memory.
func adoptCounts(cfg *config.Config) error {
	besideBills := cmp.Or(config.StatePath(cfg, tunnel.Fingerprint{}), config.DefaultMonthFile)
	return errors.Join(
		durable.MoveToFlash(cfg.MonthPath(), filepath.Dir(config.DefaultMonthFile)),
		durable.MoveToFlash(config.BillsPath(cfg), filepath.Dir(besideBills)),
	)
}

// Configure applies the billing day and the gateway's own tariff, and opens the files.
func (a *Account) Configure(cfg *config.Config) error {
	day := bill.Day(1)
	if cfg.BillingDay != nil {
		day = *cfg.BillingDay
	}
	return a.peers.Bills.Configure(ledger.Config{
		Day:       day,
		Tariff:    cfg.Tariff(),
		BillsFile: config.BillsPath(cfg),
		MonthFile: cfg.MonthPath(),
	}, time.Now())
}

// CountLink brings the ledger up to date. It returns the totals of the peers and of the whole link.
func (a *Account) CountLink() (status.Totals, status.LinkTotal) {
	totals := a.peers.Totals()
	link := status.LinkTotal{Setup: totals.Setup}
	link.Sent, link.Received = a.tunnel.Total()
	a.peers.Bills.CountLink(link.Sent + link.Received)
	return totals, link
}

// Update adds the present totals to the history and to the bills.
func (a *Account) Update() {
	totals, _ := a.CountLink()
	a.history.Add(a.clock.Now(), totals)
	a.peers.Bills.Update(time.Now(), a.clock.Now())
}

// History returns samples of the totals, oldest first.
func (a *Account) History() []status.Sample {
	return a.history.Samples(a.clock.Now(), time.Now(), a.peers.Totals())
}

// Close saves the last counts.
func (a *Account) Close() error {
	a.CountLink()
	a.peers.PollHeard()
	a.peers.Bills.Close()
	return nil
}
