package config

// Traits are the facts about a setting's keyword besides its syntax. The zero value fits a setting of no service
// that always has an effect. A keyword of a service needs at least a Side.
type Traits struct {
	Side Side

	// Needs are the preconditions without which a line has no effect. The first that is unmet is reported.
	Needs []Need
	// Awaits is a need that the next server or command, or another node, may meet. It only causes a warning.
	Awaits Need
	// Requires is a need without which the setting is always an error, even if it comes from `defaults` or from
	// a command.
	Requires Need

	// Guards is set for keywords that refuse clients or encrypt. A command must not leave them idle.
	Guards bool
	// Prepares is set if the only safe place for the command is before the one that makes it act. Without it,
	// that one would fail, take the servers out, refuse or break clients, or order the wrong certificate.
	Prepares bool
	// NeedsMachine is set if a value may work on one machine and not on another, so that every node checks it.
	NeedsMachine bool

	// StandsFor names the other keywords whose settings it sets.
	StandsFor []string
	// WayToHaveBoth is advice on how to combine two of its lines.
	WayToHaveBoth string

	saved saving

	// unitFrom is for times that other programs count in milliseconds. It is the lowest bare number that is
	// more likely meant so than in seconds.
	unitFrom int
	// hashSpelling is for free text. It says how to write a word that begins with #, which starts a comment.
	hashSpelling string

	keepsRelativePath bool // Local.StartLines has its path as written, so saving elsewhere must rewrite it
	notInDefaults     bool // services cannot share it
	ownFileOnly       bool // see Statement.refuseOwnFileOnly
}

// with returns the keyword with these traits in place of any that it has.
func (k Keyword) with(t Traits) Keyword {
	k.Traits = t
	return k
}

// saving says how Write saves a keyword.
type saving uint8

const (
	// asOption saves an option of a service as one line, see extensionOptions. Other settings have their own code.
	asOption saving = iota
	// asByOriginal is for the keywords that the original's `write` saves, even at their defaults. Scripts expect
	// them in the file, and in the order of writer.originalSettings.
	asByOriginal
	// byOwnCode is for the options of a service whose lines writer.extensions builds.
	byOwnCode
)

// The values of Traits.hashSpelling.
const (
	escapeHash = `write \x23 for the #`
	attachHash = "remove the space before it"
)

// A Side is the stage between listener and server at which a setting takes effect.
type Side uint8

// The sides.
const (
	Anywhere    Side = iota // the setting is not about the clients of a service
	AtListener              // before a route is taken
	AtHandshake             // in the listener, or in the target that the client's server name leads to
	AtClients               // both for the listener's clients and for routed ones
	AtServers               // after the last route
)

// A Need is a precondition of a setting. The zero value is always met. Package checks has the condition and the
// message of each.
type Need uint8

// The needs. Unless a comment says otherwise, each is about the setting's own service.
const (
	NeedOwnHTTP       Need = iota + 1 // `http`
	NeedHTTP                          // `http` in a listener that leads here
	NeedHTTPForCookie                 // NeedHTTP, if there is a cookie
	NeedHTTPLog                       // `http_log` on the way of some request
	NeedCookie                        // `cookie`
	NeedSite                          // more than `redirect https`

	NeedRequests              // all clients are parsed as HTTP
	NeedRequestsOrClientRate  // NeedRequests, with advice for `request_rate`
	NeedRequestsOrProxyIn     // NeedRequests in a listener, with advice for `client_from`
	NeedRequestsOrServerState // NeedRequests, except for clients that are passed through
	NeedRequestsForKey        // NeedRequests, if a key is hashed
	NeedRequestsToRedirect    // NeedRequests; for `redirect https`, only in a listener

	NeedTLS                // a certificate
	NeedTLSOrHTTP          // a certificate, or `http`
	NeedTLSOnTheWay        // a certificate, here or in a listener that leads here
	NeedCertificateFile    // `ssl_certificate`, and not only `acme`
	NeedClientCertificates // clients are asked for certificates
	NeedUseOfCAs           // NeedClientCertificates, or a chain to complete
	NeedServerTLS          // `ssl_servers`
	NeedVerifiedServers    // `ssl_servers verify`

	NeedClientAddresses // clients do not come only by Unix sockets
	NeedClientLimits    // a limit for each client
	NeedConnections     // the service does more than answer routed requests
	NeedClientsLeft     // the routes leave clients for the servers
	NeedOwnClients      // the service forwards clients, or its targets have the setting too
	NeedOwnServers      // requests reach the service's servers

	NeedDiscovery   // `discover`
	NeedHostNames   // a server that is given by a name
	NeedNoSource    // no `source`
	NeedOnDown      // `on_down close` or `reset`
	NeedQueue       // `queue`
	NeedServerLimit // a server with a max

	NeedHealth           // `health`; it must come before the needs of this group
	NeedCheckWithHost    // the check is http, https or tls
	NeedHTTPCheck        // the check is http or https
	NeedPostgresCheck    // the check is postgres
	NeedLogin            // the check logs in
	NeedPasswordForRedis // `health_password_file`, if the check is redis

	NeedHealthForReset     // `health`, if `on_down` is reset
	NeedSomethingToSurvive // the next holder can continue or reset the connections
	NeedStandbyListener    // the listener has an address that is not virtual

	NeedACMEDNS    // `acme_dns`, which is of no service
	NeedDNSUpdates // `acme_dns rfc2136`

	NeedAccessLog      // the node has `access_log`
	NeedLogOfOnlyNode  // NeedAccessLog, unless the settings are shared
	NeedHolder         // the node has an address that only one node holds
	NeedNotify         // the node has `notify`
	NeedTrack          // the node has `track`
	NeedTrackedLogin   // the node tracks a check that logs in
	NeedTrackedProgram // the node has `track exec`
	NeedViewerTokens   // the node has `control_tokens`, if `web_anonymous` is none
)
