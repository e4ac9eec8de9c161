// Package tagged knows the format in which Python functions and their own callers exchange values: JSON with tags such
// as {"$tuple":[1,2]}. A value with bytes is packed: [Magic], the length of a head, the head, and the bytes. Runs keep
// that as base64 text. The module _tagged of the Python package defines the format.
//
// Each job has a format, such as [FormatTags], which holds for its argument and its answers. A client names it in its
// content type. It travels beside the argument, and a run stores it. Package stored/formats judges runs that have none.
//
// Nodes pass values on as they are. A gateway makes them [Plain] for other readers, and [Show] is for people.
package tagged

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"

	"github.com/tandem-actors/tandem/internal/stored"
)

// The formats of a job. They are stored, and are a part of the HTTP API and of the protocol of workers.
const (
	FormatPlain = "plain"         // Plain JSON, or bytes.
	FormatGo    = "go"            // The same, but the argument is from Go, so null may be an empty collection.
	FormatTags  = "tandem-values" // JSON with tags, which may be packed.
)

// IsFromGo reports whether format is that of an argument from Go.
func IsFromGo(format string) bool { return format == FormatGo || stored.HasDurations(format) }

const (
	// Magic begins a packed value.
	Magic = "\x89TANDEM\x00\x01"

	magicText = `"iVRBTkRFTQAB` // Magic as JSON.
	headStart = len(Magic) + 4
	alignment = 16
)

// HasMagic reports whether data begins like a packed value.
func HasMagic(data []byte) bool { return bytes.HasPrefix(data, []byte(Magic)) }

// HasMagicText reports whether JSON begins like a packed value.
func HasMagicText(text []byte) bool { return bytes.HasPrefix(text, []byte(magicText)) }

// fromText decodes about size bytes of base64 in a JSON string, whose end may be missing.
func fromText(text []byte, size int) []byte {
	text = bytes.Trim(text, `"`)
	text = text[:min(len(text), base64.StdEncoding.EncodedLen(size))]
	data, _ := base64.StdEncoding.AppendDecode(nil, text) // It returns all that comes before an error.
	return data
}

// headEnd returns where the head of a packed value ends, which may be beyond the end of data.
func headEnd(data []byte) int {
	if len(data) < headStart {
		return headStart
	}
	return headStart + int(min(binary.BigEndian.Uint32(data[len(Magic):]), 1<<30))
}

// splitHead returns the JSON of a packed value, and the list with the lengths of its parts.
func splitHead(data []byte) (value, lengths []byte) {
	head := data[min(len(data), headStart):min(len(data), headEnd(data))]
	return item(head, 0), item(head, 1)
}
