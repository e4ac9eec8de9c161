package batch

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

func inUTF16(order binary.AppendByteOrder, text string) (encoded string) {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func TestParseList_readsListsAsPeopleSaveThem(t *testing.T) {
	const windows = "a b\r\n\r\né😀\r\na b\r\n"
	want := []Item{{"a b", 1}, {"é😀", 3}, {"a b", 4}}
	for name, list := range map[string]string{
		"Unix":                 "a b\n\né😀\na b\n",
		"no final newline":     "a b\n\né😀\na b",
		"CRLF":                 windows,
		"CRLF, converted anew": strings.ReplaceAll(windows, "\r", "\r\r"),
		"CR":                   "a b\r\ré😀\ra b\r",
		"blanks":               "a b\n \t\u00a0\né😀\na b\n\n \n",
		"byte order mark":      "\ufeff" + windows,
		"joined with cat":      "\ufeffa b\n\n\ufeffé😀\na b\n",
		"PowerShell":           inUTF16(binary.LittleEndian, "\ufeff"+windows),
		"UTF-16, big endian":   inUTF16(binary.BigEndian, "\ufeff"+windows),
	} {
		if got, err := ParseList([]byte(list), false); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestParseList_keepsTheBytesOfNames(t *testing.T) {
	for _, tt := range []struct {
		list string
		nul  bool
		want []Item
	}{
		{" a \ncaf\xe9\n\"q\"\n# c\n", false, []Item{{" a ", 1}, {"caf\xe9", 2}, {`"q"`, 3}, {"# c", 4}}},
		{"a\nb\r\x00\x00 \x00c\n\x00", true, []Item{{"a\nb\r", 1}, {" ", 3}, {"c\n", 4}}},
		{"", false, nil},
	} {
		if got, err := ParseList([]byte(tt.list), tt.nul); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%q: %v, %v", tt.list, got, err)
		}
	}
}

func TestParseList_saysWhatIsWrong(t *testing.T) {
	for list, want := range map[string]string{
		"a\nb\x00c\x00":                 "line 2 has a zero byte",
		"\xff\xfe\x00\x00a\x00\x00\x00": "line 1 has a zero byte", // UTF-32
	} {
		if _, err := ParseList([]byte(list), false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", list, err, want)
		}
	}
}

func FuzzParseList(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00"), false)
	f.Add([]byte("a\x00b\n"), true)
	f.Fuzz(func(t *testing.T, data []byte, nul bool) {
		items, _ := ParseList(data, nul)
		for _, item := range items {
			if item.Text == "" || strings.Contains(item.Text, "\x00") || !nul && strings.Contains(item.Text, "\n") {
				t.Errorf("%q is no argument", item.Text)
			}
		}
	})
}
