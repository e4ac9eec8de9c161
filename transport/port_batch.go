package transport

import (
	"encoding/binary"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// The first byte of a message between two ports says what it is.
const (
	signalTag    = 0 // See signalMsg.
	batchVersion = release.Protocol
)

// A batch is one message on the bus or on a direct connection. Its format is:
//
//	version  1 byte, batchVersion
//	sender   16 bytes, the uuid of the sending node
//	flags    1 byte; see below
//	epoch    uvarint, at least 1: the sender's epoch with the receiver
//	number   uvarint, at least 1: the sequence number in that epoch and class
//	acks     for each class that the flags name, control first: the epoch and
//	         number, as uvarints, of the last batch received in order
//	frames   zero or more, each a uvarint length followed by that many bytes
//
// A batch without flagNumbered has no epoch, number or frames. It carries only acks.
const (
	batchPrefix = 1 + 16 + 1                            // version, sender and flags
	batchHeader = batchPrefix + 6*binary.MaxVarintLen64 // the maximum size of all fields before the frames
	frameHeader = binary.MaxVarintLen32                 // the maximum size of a frame's length

	// batchSize is how many bytes of small frames share a message. A larger frame gets a message of its own.
	// In benchmarks, twice this size was 5% slower, and half of it was no faster.
	batchSize = 32 << 10
)

// These are the flags of a batch. The two flags for the ack of data are those for control, shifted by
// flagsPerAck.
const (
	flagNumbered = 1 << iota // epoch, number and frames are present
	flagDirty                // frames of earlier epochs are missing for good
	flagAck                  // there is an ack for control
	flagResend               // a batch after the acknowledged one is missing
	_                        // flagAck of data
	_                        // flagResend of data
	flagUnknown              // this bit and all higher ones make a batch malformed
)

// flagsPerAck is how far apart the flags of the two acks are.
const flagsPerAck = 2

var errMalformed = errors.New("malformed batch")

// A header is the part of a batch before its frames.
type header struct {
	sender        identity.UUID
	epoch, number uint64 // zero if the batch is not numbered
	dirty         bool   // see flagDirty
	acks          [2]ack // by class
	frames        int    // the number of frames; set by parseBatch, ignored by append
}

// An ack acknowledges all batches of one class in an epoch, up to number. A zero epoch means that there is
// no ack.
type ack struct {
	epoch, number uint64
	resend        bool // asks the peer to resend the batches after number
}

// append adds the header to b.
func (h *header) append(b []byte) []byte {
	b = append(append(b, batchVersion), h.sender[:]...)
	flags := len(b) // The index of the flags, which are set as the fields are added.
	b = append(b, 0)
	if h.number > 0 {
		b[flags] |= flagNumbered
		b = binary.AppendUvarint(binary.AppendUvarint(b, h.epoch), h.number)
	}
	if h.dirty {
		b[flags] |= flagDirty
	}
	for class, a := range h.acks {
		if a.epoch == 0 {
			continue
		}
		b[flags] |= flagAck << (class * flagsPerAck)
		if a.resend {
			b[flags] |= flagResend << (class * flagsPerAck)
		}
		b = binary.AppendUvarint(binary.AppendUvarint(b, a.epoch), a.number)
	}
	return b
}

// parseBatch returns the header and the frames of a batch. It checks the
// frames, so that nextFrame cannot fail. The returned frames alias data.
func parseBatch(data []byte) (h header, frames []byte, err error) {
	if len(data) < batchPrefix || data[0] != batchVersion {
		return header{}, nil, errMalformed
	}
	h.sender = identity.UUID(data[1:])
	flags := data[batchPrefix-1]
	rest, ok := h.parseNumbers(flags, data[batchPrefix:])
	hasUnnumberedFrames := len(rest) > 0 && h.number == 0
	if !ok || flags >= flagUnknown || hasUnnumberedFrames {
		return header{}, nil, errMalformed
	}
	for frames = rest; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return header{}, nil, errMalformed
		}
		rest = rest[n+int(size):]
		h.frames++
	}
	return h, frames, nil
}

// parseNumbers reads the fields that flags announce, and returns the bytes after them. It also reports
// whether the fields are valid.
func (h *header) parseNumbers(flags byte, rest []byte) ([]byte, bool) {
	ok := true
	next := func() uint64 {
		v, n := binary.Uvarint(rest)
		ok = ok && n > 0
		rest = rest[max(n, 0):]
		return v
	}
	if flags&flagNumbered != 0 {
		h.epoch, h.number = next(), next()
		ok = ok && h.epoch > 0 && h.number > 0
	}
	h.dirty = flags&flagDirty != 0
	for class := range h.acks {
		f := flags >> (class * flagsPerAck)
		if f&flagAck != 0 {
			h.acks[class] = ack{next(), next(), f&flagResend != 0}
			ok = ok && h.acks[class].epoch > 0
		} else if f&flagResend != 0 { // A request to resend needs an ack that says from where.
			ok = false
		}
	}
	// A batch without a number must carry an ack, and cannot be dirty.
	hasContent := h.number > 0 || !h.dirty && h.acks != [2]ack{}
	return rest, ok && hasContent
}

// appendFrame adds a frame of two parts to a batch.
func appendFrame(b, head, body []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(head)+len(body)))
	return append(append(b, head...), body...)
}

// nextFrame splits off the first frame. frames must be a non-empty remainder of what parseBatch returned.
func nextFrame(frames []byte) (frame, rest []byte) {
	size, n := binary.Uvarint(frames)
	end := n + int(size)
	return frames[n:end:end], frames[end:] // The capacity keeps an append from overwriting the next frame.
}
