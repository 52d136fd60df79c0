// Package report reads what package peers has recorded, and assembles each peer's status from it.
//
// [Statuses], [Summary] and [Sum] return a peer's full status, its row in the peer list, and the counters of all peers.
// The first two gather the evidence on which package health gives its verdicts. Some evidence needs a history, so the
// gateway calls [Sample], [SampleGrowth] and [PollBridge] regularly. [ScanHost] adds the connections that pass beside
// the tunnel.
package report
