package carryover

// A Peer is the state of split mode with one other gateway.
type Peer struct {
	Name string
	// Token is this end's name for the session, and PeerToken the other end's.
	Token, PeerToken [8]byte
	// FormerTokens has the peer's tokens whose session this end has ended.
	FormerTokens [][8]byte
	Link         Link
}
