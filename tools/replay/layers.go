//go:build !slim

package replay

import "sheaf/tools/replay/dissect"

// differingLayers names the layers in which two packets of a protocol differ.
func differingLayers(sent, rebuilt []byte, protocol string) []string {
	return dissect.Differing(sent, rebuilt, protocol)
}
