package config

import (
	"bytes"
	"errors"
)

// PlainText returns the text of another program's file without its byte order mark. UTF-16 and zero
// bytes are errors.
func PlainText(data []byte) (string, error) {
	if isUTF16(data[:min(len(data), 4)]) {
		return "", errors.New("UTF-16 text, expected UTF-8: save it with that encoding")
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return "", errors.New("has zero bytes, expected text")
	}
	return string(bytes.TrimPrefix(data, []byte(byteOrderMark))), nil
}
