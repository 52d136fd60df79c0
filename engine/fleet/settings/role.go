package settings

// A Role says which way settings can go between this gateway and a peer.
type Role int

// These are the roles of a peer.
const (
	RoleNone Role = iota
	RoleSite      // The peer accepts this gateway's settings.
	RoleHub       // This gateway accepts the peer's.
)

// Role returns the role of the link's peer. A site is recognised once it has connected.
func (l *Link) Role() Role {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.seen && l.silence == "":
		return RoleSite
	case l.wakeSite != nil:
		return RoleHub
	}
	return RoleNone
}
