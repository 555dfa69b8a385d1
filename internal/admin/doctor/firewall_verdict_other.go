//go:build !linux

package doctor

import "errors"

func droppingChains([]listener) (map[listener]string, error) { return nil, errors.ErrUnsupported }
