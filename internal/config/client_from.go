package config

import (
	"pen/state"
)

var clientFromKeyword = parsedKeyword(state.OptClientFrom, true, "take the client's address from this header if the peer is in the access list",
	func(text string) error { _, err := state.ParseClientFrom(text); return err }, Arg{Name: "HEADER", public: true}, listArg).
	with(Traits{
		Side: AtListener, Guards: true, Needs: []Need{NeedClientAddresses}, Requires: NeedRequestsOrProxyIn,
		WayToHaveBoth: "keep one header, and put all proxies into its list",
	})
