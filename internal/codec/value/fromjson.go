package value

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
)

// fromJSON returns text in CBOR. A number becomes an integer if it is written as one and fits
// into 64 bits, and otherwise a float64. With keepsDigits, numbers stay embedded JSON.
func fromJSON(text []byte, keepsDigits bool) ([]byte, error) {
	if !json.Valid(text) {
		_, err := ParseJSON(text)
		return nil, err
	}
	return convert(func(out *output) error {
		for rest := text; len(rest) > 0; {
			size, err := writeToken(out, rest, keepsDigits)
			if err != nil {
				return err
			}
			rest = rest[size:]
		}
		return nil
	})
}

// writeToken writes the first token of text, which is a part of valid JSON, and returns its size.
func writeToken(out *output, text []byte, keepsDigits bool) (size int, err error) {
	switch text[0] {
	case ',', ':', ' ', '\t', '\r', '\n':
	case '[':
		out.byte(majorArray<<5 | 31)
	case '{':
		out.byte(majorMap<<5 | 31)
	case ']', '}':
		out.byte(breakCode)
	case 'f':
		out.byte(itemFalse)
		return len("false"), nil
	case 't':
		out.byte(itemTrue)
		return len("true"), nil
	case 'n':
		out.byte(itemNull)
		return len(Null), nil
	case '"':
		size = quotedSize(text)
		return size, writeString(out, text[:size])
	default:
		if size = bytes.IndexAny(text, ",]} \t\r\n"); size < 0 {
			size = len(text)
		}
		if keepsDigits {
			var head [len(tagEmbedded) + 9]byte
			out.write(appendHead(append(head[:0], tagEmbedded...), majorBytes, uint64(size)))
			out.write(text[:size])
			return size, nil
		}
		return size, writeNumber(out, text[:size])
	}
	return 1, nil
}

// quotedSize returns the size of the JSON string with which text begins, with its quotes.
func quotedSize(text []byte) (size int) {
	for size = 1; text[size] != '"'; size++ {
		if text[size] == '\\' {
			size++
		}
	}
	return size + 1
}

// textWriter writes the strings that encoding/json has unquoted, which saves a copy of them.
type textWriter output

// UnmarshalText implements encoding.TextUnmarshaler.
func (w *textWriter) UnmarshalText(text []byte) error {
	var head [9]byte
	(*output)(w).write(appendHead(head[:0], majorText, uint64(len(text))))
	(*output)(w).write(text)
	return nil
}

func writeString(out *output, quoted []byte) error {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return (*textWriter)(out).UnmarshalText(quoted[1 : len(quoted)-1])
	}
	return json.Unmarshal(quoted, (*textWriter)(out))
}

func writeNumber(out *output, digits []byte) error {
	var item [9]byte
	if len(digits) <= 20 && !bytes.ContainsAny(digits, ".eE") {
		if digits[0] == '-' {
			if n, err := strconv.ParseInt(string(digits), 10, 64); err == nil {
				out.write(appendInt(item[:0], n))
				return nil
			}
		} else if n, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
			out.write(appendHead(item[:0], majorUint, n))
			return nil
		}
	}
	f, err := strconv.ParseFloat(string(digits), 64)
	if err != nil {
		return fmt.Errorf("number %.40s is out of range", digits)
	}
	out.write(binary.BigEndian.AppendUint64(append(item[:0], majorSimple<<5|27), math.Float64bits(f)))
	return nil
}
