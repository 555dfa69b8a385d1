package state

// Forever as OutUntil keeps a server out until an operator puts it back. It is the latest possible
// time, so it works in FailedAt too.
const Forever = maxTime

// IsForever reports whether t stands for Forever. Any time within ten years of Forever counts, because
// takeOut may have converted it with another blacklist time than it was stored with.
func (t Time) IsForever() bool {
	const years = 10 * 365 * 24 * 3600 * 1000
	return t > Forever-years
}

// IsTakenOut reports whether an operator keeps new clients from the server, whatever its health.
func (s *Server) IsTakenOut(now Time) bool { return now < s.OutUntil || s.State != Ready }
