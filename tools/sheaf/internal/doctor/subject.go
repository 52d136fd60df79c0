package doctor

// A subject is what a finding is about.
type subject struct {
	label string // label is printed, and scripts match it.
	layer layer
	// folds is set if a terminal only counts the passed checks.
	folds bool
}

const (
	folded = true
	listed = false
)

// A layer orders the subjects so that a fault can cause findings only in its own layer and in later ones.
type layer uint8

const (
	layerGateway layer = iota // The gateway cannot start, or cannot use its host.
	layerTunnel
	layerLAN     // An interface towards the hosts carries no packets.
	layerPath    // Something between the gateways and the hosts stops the clients.
	layerClients // These findings say what has happened to the clients, and may know why.
	layerService // These subjects work only if the clients get through.
	layerOther
)

var (
	subjectConfig       = subject{"configuration", layerGateway, listed}
	subjectControl      = subject{"control", layerGateway, folded}
	subjectKey          = subject{"key", layerGateway, folded}
	subjectDriver       = subject{"driver", layerGateway, folded}
	subjectCapability   = subject{"capability", layerGateway, folded}
	subjectPrivileges   = subject{"privileges", layerGateway, folded}
	subjectAddress      = subject{"address", layerGateway, listed}
	subjectInterface    = subject{"interface", layerGateway, folded}
	subjectMemory       = subject{"memory", layerGateway, folded}
	subjectGateway      = subject{"gateway", layerGateway, listed}
	subjectClosedPort   = subject{"firewall", layerTunnel, folded}
	subjectPeerFiles    = subject{"peer files", layerTunnel, listed}
	subjectConnections  = subject{"connections", layerTunnel, listed}
	subjectPeer         = subject{"peer", layerTunnel, listed}
	subjectLAN          = subject{"LAN", layerLAN, folded}
	subjectRoutes       = subject{"routes", layerPath, folded}
	subjectSource       = subject{"address", layerPath, listed}
	subjectIPRules      = subject{"ip rules", layerPath, folded}
	subjectForwarding   = subject{"forwarding", layerPath, folded}
	subjectReversePath  = subject{"rp_filter", layerPath, folded}
	subjectFirewall     = subject{"firewall", layerPath, folded}
	subjectRedirect     = subject{"redirect", layerPath, folded}
	subjectForward      = subject{"forward", layerPath, listed}
	subjectReturnPath   = subject{"return path", layerPath, listed}
	subjectBroker       = subject{"broker", layerPath, listed}
	subjectUpstream     = subject{"upstream", layerPath, listed}
	subjectIdentities   = subject{"identities", layerPath, listed}
	subjectTLSServer    = subject{"TLS server", layerPath, listed}
	subjectTerminate    = subject{"terminate", layerPath, listed}
	subjectServer       = subject{"server", layerClients, listed}
	subjectReachability = subject{"reachability", layerClients, listed}
	subjectAdoption     = subject{"adoption", layerService, listed}
	subjectDNS          = subject{"DNS", layerService, listed}
	subjectBridge       = subject{"bridge", layerService, listed}
	subjectBypass       = subject{"bypass", layerService, listed}
	subjectSplitMode    = subject{"split mode", layerService, listed}
	subjectSavings      = subject{"savings", layerService, listed}
	subjectKeyLog       = subject{"key log", layerService, listed}
	subjectTLS          = subject{"TLS", layerService, listed}
	subjectGuests       = subject{"guests", layerService, listed}
	subjectHubSettings  = subject{"hub settings", layerService, listed}
	subjectSiteSettings = subject{"site settings", layerService, listed}
	subjectClock        = subject{"clock", layerOther, folded}
	subjectNetwork      = subject{"network", layerOther, folded}
	subjectFallback     = subject{"fallback", layerOther, folded}
	subjectMTU          = subject{"MTU", layerOther, folded}
	subjectNetworkd     = subject{"networkd", layerOther, folded}
	subjectBuffers      = subject{"UDP buffers", layerOther, folded}
	subjectListen       = subject{"listen", layerOther, folded}
	subjectHTTP         = subject{"http", layerOther, listed}
	subjectMetrics      = subject{"metrics", layerOther, listed}
	subjectStatus       = subject{"status", layerOther, folded}
	subjectMosquitto    = subject{"mosquitto", layerOther, listed}
	subjectTraffic      = subject{"traffic", layerOther, listed}
	subjectHost         = subject{"host", layerOther, listed}
)
