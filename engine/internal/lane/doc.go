// Package lane carries one class of packets between this gateway and one peer.
//
// A [Lane] runs a sequence of epochs. An epoch begins with an exchange of Hellos on a
// new stream, and lasts as long as both ends hold the same compression state.
//
//	outbound  Batch -> fairqueue -> Merger -> stream or thin datagram
//	inbound   stream or thin datagram -> Expander -> Config.Deliver
//
// All times of type time.Duration that name an instant are readings of Config.Clock.
package lane
