package state

// Defaults are the settings of a new service.
func Defaults() Settings {
	return Settings{
		Timeout: 3, Blacklist: 30, ClientsMax: 2048, ConnMax: 500, PendingMax: 100,
		AcceptMax: 100, Backlog: 500, NoDelay: true, ProxyIn: Numbered(NoList), Tarpit: Numbered(NoList),
		Health:       Health{Interval: 1000, Timeout: 1000, Rise: 1, Fall: 2},
		ClientLimits: ClientLimits{Prefix: PrefixLengths{32, 64}, Exempt: Numbered(NoList)},
		Queue:        Queue{Timeout: 30_000},
	}
}
