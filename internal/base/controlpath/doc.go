// Package controlpath chooses the control socket of a gateway whose configuration names none. The gateway and the
// commands make the same choice, so that they find each other.
//
// A gateway takes the host's shared socket if it can, because commands without -c look there. If its user may not
// create that socket, or another gateway has it, the gateway takes a socket that is named after its configuration file.
//
// These are the candidates for NAME.toml, in order. TAG is derived from the file's path.
//
//   - /run/sheaf/control, where commands without -c look, unless another gateway has it. Two files with the same key
//     count as one gateway.
//   - /run/sheaf/NAME-TAG.sock.
//   - NAME.toml.sock beside the configuration. This is the usual socket of an ordinary user.
//   - /tmp/sheaf-UID/NAME-TAG.sock, if the configuration's directory is read-only or its path is too long.
//
// Windows has no shared socket. The candidates there are NAME.toml.sock, and NAME-TAG.sock in %LOCALAPPDATA%\sheaf,
// which also has the [DefaultFile].
//
// Both ends also check which user is at the other end of the socket. The gateway uses an [OwnerListener], and its
// clients call [CheckOwner].
package controlpath
