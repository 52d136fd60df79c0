// Package compat checks that the working tree is compatible with the last release: it talks to that release, and can be
// rolled back to it. The package consists of tests, which "make check STEP=compat" runs. They need the git history but not root.
//
// The release is built from its commit. These checks compare what the two builds offer:
//
//	api       the Go API that the release's doc.go promises, by apidiff
//	fields    the JSON fields and TOML keys of that API's types
//	commands  commands, flags and flag defaults
//	config    the release's example files, and the unusual spellings in testdata, with and without root
//	outputs   JSON output, HTTP routes, and metric names, types and labels
//	logs      the verdict and "replay --check" for a log with records that are not messages
//	init      the files that "init -c" creates in /etc/sheaf (this needs user namespaces)
//
// These checks run mixed pairs of gateways, in both roles:
//
//	traffic    over every transport
//	tls        with decrypted TLS, for each source of session keys
//	split      in split mode
//	transfers  with chunks over a path with loss
//	refusal    in split mode, with a server that is down
//	stop       in split mode, while one gateway stops under a TLS connection
//	replicas   as replicas, with their heartbeats, arrivals and requests to reload
//	rootless   as an ordinary user with the default control socket, and with the other build's commands
//
// These checks pass stored files from one build to the other:
//
//	setups      what init and join write, after a rollback (this needs user namespaces)
//	files       key and month files
//	fleet       state, peer and port files, invitations and tokens, and mixed joins
//	bills       the bills file and a peer file with a budget
//	addresses   the record of addresses and a replacement invitation
//	subnets     the refused subnets (this needs user namespaces and /dev/net/tun)
//	settings    site settings and their file
//	set         split mode by "sheaf set" alone
//	identities  site identities, chosen by a device's certificate
//	strict      strict identities
//	tls-site    the peer file of a site that has joined with --tls
//	facts       the file with the facts of a join
//	bridge      the file that "sheaf bridge" writes for mosquitto (this and the next two need user namespaces)
//	relay       the gateway's record of a bridge, and the bridge's traffic
//	retained    the origins of the bridge's retained messages
//	proofs      the proofs of client certificates
//	leases      the stored addresses of guests
//
// Adoption needs a router, so the upgrade tests in e2e check it, together with signed handshakes and client certificates.
//
// Only a check of the first group can have a deliberate break. It is listed in testdata/COMMIT.accepted, below a line
// "### TEXT", where TEXT is the start of the heading or table row of CHANGELOG.md that explains the break.
//
// After a release, name it in package released, record its files as package stored describes, start an empty list of
// accepted breaks, and fit the edits of TestChecksCatchBreaks to its source.
//
// The API is compared for the host's GOOS only. Gateways with traffic run in userspace mode on loopback.
package compat
