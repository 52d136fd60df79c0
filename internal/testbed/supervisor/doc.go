// Package supervisor stands in for systemd's notification socket and its store of file descriptors, on Linux.
package supervisor
