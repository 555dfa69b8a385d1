package config

import "pen/state"

var bodyMaxKeyword = parsedKeyword(state.OptBodyMax, true, "answer with 413 if a request's body is larger; in bytes, or with K, M or G",
	func(text string) error { _, err := state.ParseByteSize(text); return err }, Arg{Name: "SIZE", Type: TypeText, public: true}).
	with(Traits{Side: AtClients, Guards: true, Requires: NeedRequests})
