// Package lane carries one class of packets between this gateway and one peer.
//
// A [Lane] runs a sequence of epochs. An epoch begins with an exchange of Hellos on a
// new stream, and lasts as long as both ends hold the same compression state.
//
// Package lanecore decides what an epoch sends and when. This package gives that core its
// goroutines, lock, timer and connection, and handles the records that are not frames.
//
//	outbound  Batch -> fairqueue -> core -> writer -> stream or thin datagram
//	inbound   stream or thin datagram -> reader -> Expander -> Config.Deliver
//	                                            -> takeRecord: offers, echoes, notes and marks
//
// A fast bulk lane also carries super-segments. They have their mark only between the queue and Config.DeliverWhole.
//
// All times of type time.Duration that name an instant are readings of Config.Clock.
//
// # Counters and status
//
// The running lane reports each frame to the frameCounter of its epoch, and each epoch to its healthState. A
// [Snapshot] describes one lane, and a [Sum] adds up many. Apart from the healthState, none of these affects
// what a lane does.
//
//	frames -> frameCounter -> Totals ------.
//	               '--------> counters ----+--> statusSource -> Snapshot or Sum
//	epochs -----------------> healthState -'
//
// # Subfolders
//
//	lanecore   decides what one end of a lane sends, and when
//	fairqueue  holds the IP packets that wait for the encoder
//	thin       sends some frames in datagrams, repairs their loss, and restores their order
//	topics     counts the topics that a lane receives
//	advice     estimates what other settings would save
package lane
