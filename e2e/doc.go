// Package e2e tests the built program with real brokers and clients, in network namespaces.
// Package sheaf/e2e/internal/lab describes the network and the rules for a test.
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
//
// # The tests of the manual
//
//   - TestPages runs the pages' commands on fresh hosts. A comment such as "# on the hub" selects
//     the host.
//   - TestRootlessPage follows docs/rootless.md, as a user who cannot write to /run.
//   - TestStockGuestsFollowThePage follows docs/vm.md, with two Linux guests in QEMU.
//   - TestReadOnlyCommands runs doctor and the other read-only commands for every shipped
//     configuration and toml block, with and without a running gateway.
//   - TestGuideOutput checks that the guide's commands print what its output blocks show, apart
//     from the numbers.
//   - TestGuideRemove checks that the quick start's last section leaves each host as it was before.
//   - TestBrokerRecipe, TestStoreAndForward and TestBridgeBesideTheTunnel try the mosquitto recipes
//     on Debian's release and a newer one. E2E_MOSQUITTO names the directory of another.
//   - TestOrdinarySetups and TestMoreOrdinarySetups check that every pair of ordinary choices saves
//     bytes, and passes doctor until something is broken at the broker or on the way.
//   - TestProviderSDKs connects the SDKs of AWS and Azure to a mock after the steps of
//     docs/cloud.md.
//   - TestTLSLibrariesAfterAdoption and TestTLSLibrariesAfterJoinWithTLS check that devices with
//     mbedTLS, BearSSL or OpenSSL, and with small buffers, keep working.
package e2e
