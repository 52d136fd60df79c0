package advice

import "sheaf/internal/base/system"

// These remedies for a missing permission leave root out on Windows, where sheaf cannot drop its privileges.

// AsRootOr returns the advice to run as root, or else to apply another remedy.
func AsRootOr(remedy string) string { return system.Choose("run as root, or "+remedy, remedy) }

// AsRootOrAs returns the advice to run as root, or else as another user.
func AsRootOrAs(user string) string { return system.Choose("run as root, or as ", "run as ") + user }

// TrySudo returns the advice for a user who may not use a gateway's files or socket.
func TrySudo() string { return system.Choose("try sudo", "run as the gateway's user") }
