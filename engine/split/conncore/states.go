package conncore

// The package comment has the diagrams of these states. A restart saves their numbers.

// A phase is the state of a connection as a whole. It never decreases.
type phase uint8

const (
	relaying  phase = iota
	resetting       // The stream has been reset.
	stopping        // The gateway closes the connection on its own account.
	expired         // It does so because the host has been silent for too long.
	aborted
)

// An inputState is the state of the direction from the host. It never decreases.
type inputState uint8

const (
	inputOpen inputState = iota
	resetSeen
	finSeen
	inputEnded
)

// An outputState is the state of the direction to the host.
type outputState uint8

const (
	outputOpen outputState = iota
	outputEnded
	outputBroken // The host's connection has ended before it was known to have all bytes.
)

// A peerEnd says how the peer has ended its direction of the stream.
type peerEnd uint8

const (
	peerOpen     peerEnd = iota
	peerEnded            // The peer's FIN or reset is passed on as it is.
	peerStopping         // The FIN is that of a gateway which stops, so the host gets a reset.
)
