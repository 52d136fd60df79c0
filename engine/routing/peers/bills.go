package peers

import (
	"cmp"
	"encoding/hex"

	"sheaf/engine/bill"
	"sheaf/engine/bill/ledger"
	"sheaf/engine/config"
	"sheaf/engine/status"
)

// keyIDSize is how many bytes of a fingerprint identify a renamed peer in the bills file.
const keyIDSize = 10

// registerBills gives the ledger the keys and tariffs of registered peers.
func (s *Set) registerBills(cfg *config.Config, peers []config.Peer) {
	terms := make([]ledger.Terms, len(peers))
	for i := range peers {
		p := &peers[i]
		tariff := bill.NewTariff(cmp.Or(p.Price, cfg.Price), cmp.Or(p.Budget, cfg.PeerBudget))
		terms[i] = ledger.Terms{Name: p.Name, Tariff: tariff, Meter: &s.ByName(p.Name).billMeter}
		for _, key := range config.TunnelPeer(p).Fingerprints {
			terms[i].Keys = append(terms[i].Keys, hex.EncodeToString(key[:keyIDSize]))
		}
	}
	s.Bills.Register(terms)
}

// Bills returns the peer's bills for this month and the previous one.
func (p *Peer) Bills() (current, previous status.Bill) { return p.ledger.BillsOf(&p.billMeter) }

// PollHeard brings the last-heard times of all active peers up to date.
func (s *Set) PollHeard() {
	for _, p := range s.Active() {
		p.PollHeard(p.Tunnel.Status(), p.Tunnel.Usage())
	}
}
