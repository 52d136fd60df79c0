package carryover

// A TLS is a session that the gateway terminates.
type TLS struct{}
