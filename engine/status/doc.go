// Package status defines the data that a gateway reports about itself. The control socket, the
// page and the metrics all present these types, and their JSON names are a stable interface.
//
// [Gateway] is the whole report, which package engine calls Status.
// Counters start at zero when the gateway starts, unless a field says otherwise.
//
// The subfolders put parts of the report into words, so that all who show them agree:
//
//	statustext  words what both the commands and the status page show
//	waycount    sums, judges and words the counts of a site's devices by their way to an adopted server
package status
