package http2

import "encoding/binary"

// frame is a received frame.
type frame struct {
	kind    frameKind
	flags   uint8
	stream  uint32
	payload []byte
}

type frameKind uint8

const (
	frameData frameKind = iota
	frameHeaders
	framePriority
	frameReset
	frameSettings
	framePushPromise
	framePing
	frameGoAway
	frameWindowUpdate
	frameContinuation
)

const (
	flagEndStream  = 0x01
	flagAck        = 0x01
	flagEndHeaders = 0x04
	flagPadded     = 0x08
	flagPriority   = 0x20
)

// Constants of the protocol.
const (
	frameHeaderSize  = 9
	maxFrameSize     = 1 << 14 // the protocol's default, which pen neither raises nor exceeds
	maxStreamID      = 1<<31 - 1
	maxWindow        = 1<<31 - 1
	defaultWindow    = 1<<16 - 1
	defaultTableSize = 4096
)

// Code is the error code in a RST_STREAM or GOAWAY frame.
type Code uint32

const (
	codeNone         Code = 0x0
	codeProtocol     Code = 0x1
	codeInternal     Code = 0x2
	codeFlowControl  Code = 0x3
	codeStreamClosed Code = 0x5
	codeFrameSize    Code = 0x6
	codeRefused      Code = 0x7
	codeCancel       Code = 0x8
	codeCompression  Code = 0x9
	codeCalm         Code = 0xb
)

type setting struct {
	id    uint16
	value uint32
}

const (
	settingTableSize     = 1
	settingEnablePush    = 2
	settingMaxStreams    = 3
	settingInitialWindow = 4
	settingMaxFrameSize  = 5

	settingSize = 6
)

// payloadSize reads the length from a frame header.
func payloadSize(header []byte) int { return int(binary.BigEndian.Uint32(header) >> 8) }

// uint31 reads a stream id or a window increment, without the reserved bit.
func uint31(b []byte) uint32 { return binary.BigEndian.Uint32(b) & maxStreamID }

// parseFrame reads a whole frame.
func parseFrame(b []byte) frame {
	return frame{kind: frameKind(b[3]), flags: b[4], stream: uint31(b[5:]), payload: b[frameHeaderSize:]}
}

// unpadded returns the payload of DATA or HEADERS without padding; false: the padding is too long.
func (f frame) unpadded() ([]byte, bool) {
	if f.flags&flagPadded == 0 {
		return f.payload, true
	}
	if len(f.payload) == 0 || int(f.payload[0]) >= len(f.payload) {
		return nil, false
	}
	return f.payload[1 : len(f.payload)-int(f.payload[0])], true
}

func appendFrameHeader(b []byte, size int, kind frameKind, flags uint8, stream uint32) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(size)<<8|uint32(kind))
	return binary.BigEndian.AppendUint32(append(b, flags), stream)
}

func (c *Conn) sendFrame(kind frameKind, flags uint8, stream uint32, payload []byte) {
	out := c.output()
	*out = append(appendFrameHeader(*out, len(payload), kind, flags, stream), payload...)
}

// sendNumbers sends a frame whose payload is 32-bit numbers.
func (c *Conn) sendNumbers(kind frameKind, stream uint32, numbers ...uint32) {
	out := c.output()
	*out = appendFrameHeader(*out, 4*len(numbers), kind, 0, stream)
	for _, n := range numbers {
		*out = binary.BigEndian.AppendUint32(*out, n)
	}
}

// sendGoAway sends a GOAWAY frame. It never raises the last stream id of an earlier GOAWAY, since the
// peer may have repeated the later requests elsewhere.
func (c *Conn) sendGoAway(lastID uint32, code Code) {
	c.finalID = min(c.finalID, lastID)
	c.sendNumbers(frameGoAway, 0, c.finalID, uint32(code))
}

// sendSettings sends this end's first SETTINGS frame, with the one setting s, and enlarges the
// connection's receive window.
func (c *Conn) sendSettings(s setting) {
	c.sendFrame(frameSettings, 0, 0, binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, s.id), s.value))
	c.sendNumbers(frameWindowUpdate, 0, connWindow-defaultWindow)
}
