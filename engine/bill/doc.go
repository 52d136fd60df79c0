// Package bill holds the terms in which a metered link is accounted: prices, billing months, and the
// month file. Its subfolder ledger keeps a gateway's account in these terms.
//
//   - A [Tariff] converts bytes to money.
//   - A [Calendar] decides which billing month bytes are counted in. A month begins on a [Day] in UTC.
//   - A [File] stores the monthly [Totals] across restarts. It is small and is overwritten in place, so
//     that it suits a router's flash memory.
//
// All counts are IP bytes in both directions. The package does not model an operator's rounding,
// included volume or fees. It never limits traffic.
package bill
