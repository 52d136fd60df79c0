package socket

import "slices"

// MaxBatch is how many full datagrams fit into the 64 KiB of one write.
const MaxBatch = 54

// SendBatch sends a payload as datagrams of MaxPayload bytes, of which the last
// may be shorter. It takes one system call if the kernel supports UDP
// segmentation offload (GSO). Datagrams that the host does not accept are lost
// like any others.
func (u *UDP) SendBatch(p Packet) {
	if len(p.Payload) > MaxPayload {
		if control := u.segmentation(); control != nil {
			err := u.Send(Packet{p.Payload, slices.Concat(p.OOB, control), p.To})
			if err == nil || isRouteError(err) {
				return
			}
			// GSO support also depends on the route, which differs between peers.
		}
	}
	for b := range slices.Chunk(p.Payload, MaxPayload) {
		_ = u.Send(Packet{b, p.OOB, p.To})
	}
}
