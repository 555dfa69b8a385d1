//go:build !linux

package doctor

import "errors"

func redirects() ([]redirect, error) { return nil, errors.ErrUnsupported }
