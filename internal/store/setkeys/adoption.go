package setkeys

import (
	"net"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/brokercert"
)

// AdoptionOf returns the [[adoption]] table of a server in its standard spelling. It is zero if there is none.
func AdoptionOf(hub *config.Config, server string) config.Adoption {
	if i := adoptionIndex(hub, server); i >= 0 {
		return hub.Adoptions[i]
	}
	return config.Adoption{}
}

func adoptionIndex(hub *config.Config, server string) int {
	return slices.IndexFunc(hub.Adoptions, func(a config.Adoption) bool {
		standard, _ := brokeraddr.Canonical(a.Server) // The configuration has been validated.
		return standard == server
	})
}

// CertificateFiles returns the files of an [[adoption]] table.
func CertificateFiles(a config.Adoption) brokercert.Files {
	return brokercert.Files{Certificate: a.Certificate, PrivateKey: a.PrivateKey, Copy: a.Copy}
}

// PublicHost returns the name or address at which the sites dial a hub, or "" if its configuration does not say.
func PublicHost(hub *config.Config) string {
	var endpoint string
	switch {
	case hub.Enrol != nil && hub.Enrol.Endpoint != "":
		endpoint = hub.Enrol.Endpoint
	case hub.Sites != nil && len(hub.Sites.Hubs) == 1:
		endpoint = hub.Sites.Hubs[0].Endpoint
	}
	host, _, _ := net.SplitHostPort(endpoint)
	return host
}
