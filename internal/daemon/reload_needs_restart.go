package daemon

// whyRestart explains for each keyword why a reload can not change it. Ports, addresses, peers and
// timing usually can be changed, and get their own note when that fails.
func whyRestart(words []string) (notes []string) {
	for _, word := range words {
		why := ""
		switch word {
		case "user", "chroot":
			why = "a process gives up its rights once"
		case "pid_file", "foreground":
			why = "whoever has started pen goes by it"
		case "data_dir":
			why = "the state is in use where it is"
		case "allow_exit", "notify", "notify_servers":
			why = "only who starts pen decides what may end it, and whom it tells"
		case "cluster", "cluster_key", "self":
			why = "the other nodes know this one by it"
		case "quorum_loss", "gateway":
			why = "who holds the address without a quorum must be decided by one rule"
		default:
			continue
		}
		notes = append(notes, word+": "+why)
	}
	return notes
}
