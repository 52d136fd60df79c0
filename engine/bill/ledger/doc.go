// Package ledger keeps a gateway's only account of its link by month.
//
//	total = the sum of the peers' bills + the rest
//
// The rest is what no peer can be billed for, such as failed handshakes, or bytes that were counted before
// the peers' bills began. A [Ledger] holds both, and status, the page, the metrics and the two files are
// views of it. A [bill.Calendar] decides when its month ends. The ledger warns when a budget runs low, but
// it never holds traffic back.
//
// If billing_day changes, and the new day has passed since the count started, the whole count becomes last month's
// bill. In a site's first ten minutes, only JSON, CSV and the metrics have a forecast, and it is far too low.
package ledger
