// Package parsertest holds the checks that the tests of all protocol packages share. They cover Parse on whole,
// truncated and malformed messages, the invariants of spans, scanners under splitting, loss and retransmission,
// probes, and capture files. Each protocol's tests supply the tables, the generators and any special cases.
//
// Only tests import it.
package parsertest
