package tlsterm

import (
	"errors"
	"slices"

	"sheaf/engine/config"
	"sheaf/netstack"
)

// CheckBuild fails in the slim build if a configuration makes the gateway terminate or open TLS.
func CheckBuild(cfg *config.Config) error {
	hasCertificate := slices.ContainsFunc(cfg.TLS, func(t config.TLS) bool { return t.Certificate != "" })
	if !netstack.HasStack && (len(cfg.Upstreams) > 0 || hasCertificate) {
		return errors.New("[[tls]]: the slim build has no TLS server and no [[upstream]]; install the full build")
	}
	return nil
}
