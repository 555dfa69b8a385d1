package state

import "time"

// The default and the bound of transfer_drain, in seconds.
const (
	DefaultTransferDrain = 3600
	MaxTransferDrain     = 365 * 24 * 3600
)

// TransferDrain is the value of transfer_drain. Its zero value is DefaultTransferDrain.
type TransferDrain struct {
	BeyondDefault int // seconds added to DefaultTransferDrain; negative for a shorter time
}

// Seconds returns the value as it is configured.
func (d TransferDrain) Seconds() int { return DefaultTransferDrain + d.BeyondDefault }

// TransferDrainTime returns how long a node may go on serving its connections after a planned move;
// 0 means that the node resets them at once.
func (g Global) TransferDrainTime() time.Duration {
	return time.Duration(g.TransferDrain.Seconds()) * time.Second
}

func transferDrainOption() option {
	return option{
		name: "transfer_drain", kind: kindInt, high: MaxTransferDrain,
		get: func(t optionTarget) Value { return Int(t.TransferDrain.Seconds()) },
		set: func(t optionTarget, v Value) { t.TransferDrain = TransferDrain{v.num - DefaultTransferDrain} },
	}
}
