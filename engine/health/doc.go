// Package health groups the packages that judge whether a tunnel does its job, for doctor, the status and the page.
//
//	bypass     finds pub-sub connections that pass beside the tunnel
//	verdict    turns the evidence about one peer into verdicts
//	namewatch  warns if the name of a peer's endpoint leads into the tunnel
package health
