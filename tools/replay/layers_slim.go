//go:build slim

package replay

// differingLayers names no layer, because the slim build does not link gopacket.
func differingLayers(_, _ []byte, _ string) []string { return nil }
