// Package settings lets a hub give its sites their hubs, routes, batching and split settings.
//
//		hub:   config.Sites -- Document -- Link ~~ messages lane ~~ Link -- Site -- reload
//		                                                                     |
//		                                                           machine, merge, record
//
//	 1. The hub encodes a [Document] for each site. Its fields are all that a hub can set.
//	 2. Each epoch starts with the hash that each end has. The [Link] sends the document if they differ.
//	 3. The site's machine decides whether to try it, and later whether to keep it. It has no I/O.
//	 4. The [Site] writes its record, merges the document into the local configuration, and reloads.
//
// SPEC.md section 17 defines the messages.
//
// # Limitations
//
//   - A site tests settings only by reaching one hub. A mistake in another hub's entry, or in a route,
//     does not make it fall back.
//   - A hub does not store the sites' reports, so it knows nothing of absent sites after a restart.
package settings
