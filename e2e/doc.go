// Package e2e tests the built program with real brokers and clients, in network namespaces.
// Package sheaf/internal/testbed/lab describes the network and the rules for a test.
//
// The tests here cover packet mode, split mode, faults, hostile traffic, the commands and the
// manual. Other subjects have their own folders:
//
//	tls    key logs, TLS termination and TLS to the broker
//	vm     virtual machines, with their program in guest and its protocol in order
//	bench  the live benchmarks, and the tests that share their workloads
//
// The tests need root, and skip unless E2E is set. make e2e installs what they need, and runs all
// four packages:
//
//	make e2e
//	make e2e E2EFLAGS='-run TestRestart'
//
// A fault test sends the same traffic through the tunnel and around it, over the same WAN at the
// same time. It fails if more connections break in the tunnel than outside it.
package e2e
