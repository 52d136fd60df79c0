package status

// A Way says how a device's connection reaches an adopted server.
type Way string

// These are the ways. Each costs more than the one before.
const (
	WayWithoutTLS Way = "plain"     // The connection uses the tunnel, and has no TLS.
	WayAtSite     Way = "site"      // The site decrypts the connection.
	WayAtHub      Way = "hub"       // The hub decrypts it.
	WayEncrypted  Way = "encrypted" // It crosses the tunnel as it is.
	WayDirect     Way = "direct"    // It passes beside the tunnel.
)

// WayCount counts the devices of a site that take one way for one reason. Each open connection counts as a device, and
// so does an address that has paid a short visit in the last 15 minutes.
type WayCount struct {
	Way     Way `json:"way"`
	Devices int `json:"devices"`
	// Why is a clause that can follow "because", and Cure says what would move the devices to a cheaper way. Both are
	// empty for the cheapest way.
	Why  string `json:"why,omitempty"`
	Cure string `json:"cure,omitempty"`
	// Commands lists the commands within Cure, as in a [Verdict].
	Commands *[]Command `json:"commands,omitempty"`
	// IsIntended is set if the operator's own settings permit no cheaper way.
	IsIntended bool `json:"intended,omitempty"`
}
