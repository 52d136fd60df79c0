// Package settings lets a hub give its sites their hubs, routes, brokers' ports, batching and split settings.
//
//		hub:   config.Sites -- Document -- Link ~~ messages lane ~~ Link -- Site -- reload
//		                                                                     |
//		                                                           machine, merge, record
//
//	 1. The hub encodes a [Document] for each site. Package sitekeys lists all that a hub can set.
//	 2. Each epoch starts with the hash that each end has. The [Link] sends the document if they differ.
//	 3. The site's machine decides whether to try it, and later whether to keep it. It has no I/O.
//	 4. If the document changes the hubs, the prover first tests them beside the connection in use.
//	 5. The [Site] writes its record, merges the document into the local configuration, and reloads.
//	 6. It reports the settings as being tried until the host's policy rules for the adopted servers have followed.
//
// The link also carries the site's count of devices on the direct path, and the hub's request to end that.
// SPEC.md section 17 defines the messages.
//
// # Routes
//
// [HostNetworks] judges whether a route into the tunnel fits beside the networks of a site's host. Enrolment asks it too,
// so a route gets the same answer whichever command has added it.
//
// A site may decline a wide route, so a destination of reach+= inside one gets its own route too, while the site has
// fewer than 32. The exceptions are a destination inside the routes of [enrol], and a single address inside a route no
// wider than /24, or /64 for IPv6.
//
// # Limitations
//
//   - A site does not test a hub that is only added, nor whether a route leads anywhere.
//   - A hub does not store the sites' reports, so it knows nothing of absent sites after a restart.
//   - A site postpones a new adoption if it loses the hub while it is still trying those settings. The devices keep
//     their direct connections. Other changes, such as adopt-=, a widened subnet or adding or removing a certificate,
//     can reset the devices when the try begins, and again if it fails. The site's settings show as fell-back until a
//     later try succeeds.
package settings
