package election

import "strings"

// The reasons for a change of leader, as operators read them. They also travel between nodes of
// different versions, in Release.Why and in a leader's reports, and the receiver decides by them. So a
// released text must never change, and only KindOf interprets one.
const (
	ChangeTransfer  = "transfer"               // TransferReason may add a cause
	ChangeReleased  = "released by the holder" // the holder released the addresses, but not by a transfer to the new leader
	ChangeGuard     = "crash: released by the guard"
	ChangeDead      = "process gone"
	ChangeTimeout   = "silent"
	ChangeStart     = "start" // the new leader had seen no leader since it started
	ChangeRaftTimer = "raft's own timer"
	ChangeFallback  = "fallback: without a quorum" // no election took place
)

// The causes of a transfer that KindOf recognises. Like the reasons, they must never change.
const (
	// CauseDrained means that an operator has drained the leader.
	CauseDrained = "drained"
	// CauseDetour means that the leadership goes to a voter that hears a possible holder which the
	// leader does not hear.
	CauseDetour = "the leader does not reach a possible holder"
)

// TransferReason returns the reason of a transfer with the given cause, as in "transfer: drained". The
// cause may be empty.
func TransferReason(cause string) string {
	if cause == "" {
		return ChangeTransfer
	}
	return ChangeTransfer + ": " + cause
}

// ChangeKind is what the reason for a change of leader means.
type ChangeKind uint8

// The kinds.
const (
	KindNone           ChangeKind = iota // no reason is known yet
	KindUnknown                          // a reason that this version does not know
	KindPlainTransfer                    // a transfer without a cause, such as one that an operator requested
	KindDrainTransfer                    // a transfer for CauseDrained
	KindDetourTransfer                   // a transfer for CauseDetour
	KindOtherTransfer                    // a transfer for any other cause
	KindReleased                         // ChangeReleased
	KindGuard                            // ChangeGuard
	KindDead                             // ChangeDead
	KindTimeout                          // ChangeTimeout
	KindStart                            // ChangeStart
	KindRaftTimer                        // ChangeRaftTimer
	KindFallback                         // ChangeFallback
)

// fixedReasons are the reasons that have no variable part.
var fixedReasons = map[string]ChangeKind{
	"":              KindNone,
	ChangeTransfer:  KindPlainTransfer,
	ChangeReleased:  KindReleased,
	ChangeGuard:     KindGuard,
	ChangeDead:      KindDead,
	ChangeTimeout:   KindTimeout,
	ChangeStart:     KindStart,
	ChangeRaftTimer: KindRaftTimer,
	ChangeFallback:  KindFallback,
}

// KindOf returns the kind of a reason from a node of any version. The end of a transfer's reason
// decides its kind: a witness that passes the leadership on appends the reason of its own election, so
// a drain or a detour keeps its kind on the way through a witness.
func KindOf(reason string) ChangeKind {
	if kind, ok := fixedReasons[reason]; ok {
		return kind
	}
	switch {
	case !strings.HasPrefix(reason, ChangeTransfer):
		return KindUnknown
	case strings.HasSuffix(reason, CauseDetour):
		return KindDetourTransfer
	case strings.HasSuffix(reason, CauseDrained):
		return KindDrainTransfer
	}
	return KindOtherTransfer
}

// IsTransfer reports whether the previous leader chose the new one, with or without a cause.
func (k ChangeKind) IsTransfer() bool {
	return k == KindPlainTransfer || k == KindDrainTransfer || k == KindDetourTransfer || k == KindOtherTransfer
}
