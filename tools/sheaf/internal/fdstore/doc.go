// Package fdstore passes a gateway's handover to its next process, through systemd's store of file descriptors
// (sd_notify(3), sd_listen_fds(3)). It needs Linux and the full build.
//
// systemd compares each new descriptor with all stored ones, and lists their names in one variable, so it cannot store
// one for each connection. It stores one end of a pair of datagram sockets instead, in whose queue the handover waits:
//
//	any messages without descriptors    They test whether the stored end is still open.
//	the header, with the state's memfd  It has a byte for the version, and 4 for the number of files (big-endian).
//	an empty message for each 253 files
//
// The state is never in a file system, and only the service's next process gets the socket. Reading a message removes
// it, so the state is used at most once. A process that is killed while it reads leaves files without a header, and the
// next one closes them.
//
// Limitations: the socket's buffer holds about 140,000 files, unless the gateway has CAP_NET_ADMIN or the sysctl
// net.core.wmem_max is raised.
package fdstore

import "errors"

// ErrNoStore says that no service manager keeps descriptors for this process.
var ErrNoStore = errors.New("no service manager keeps the gateway's file descriptors")
