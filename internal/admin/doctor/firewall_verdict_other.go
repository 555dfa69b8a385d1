//go:build !linux

package doctor

import (
	"errors"

	"pen/vip"
)

func droppedPorts(string, []vip.Port) ([]droppedPort, error) { return nil, errors.ErrUnsupported }
