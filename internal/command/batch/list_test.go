package batch

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

func inUTF16(order binary.AppendByteOrder, text string) (encoded string) {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func plainItems(data []byte, nul bool) ([]Item, error) {
	items, _, err := new(Template).ReadList(data, nul)
	return items, err
}

func TestLines_areReadAsPeopleSaveThem(t *testing.T) {
	const windows = "a b\r\n\r\né😀\r\na b\r\n"
	want := []Item{{"a b", 1}, {"é😀", 3}, {"a b", 4}}
	for name, list := range map[string]string{
		"Unix":                 "a b\n\né😀\na b\n",
		"no final newline":     "a b\n\né😀\na b",
		"CRLF":                 windows,
		"CRLF, converted anew": strings.ReplaceAll(windows, "\r", "\r\r"),
		"CR":                   "a b\r\ré😀\ra b\r",
		"blanks":               "a b\n \t\u00a0\né😀\na b\n\n \n",
		"padded":               "a b \t\n\n  é😀\u00a0\na b \r\n",
		"byte order mark":      "\ufeff" + windows,
		"joined with cat":      "\ufeffa b\n\n\ufeffé😀\na b\n",
		"PowerShell":           inUTF16(binary.LittleEndian, "\ufeff"+windows),
		"UTF-16, big endian":   inUTF16(binary.BigEndian, "\ufeff"+windows),
	} {
		if got, err := plainItems([]byte(list), false); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestLines_keepTheBytesOfNames(t *testing.T) {
	padded := filepath.Join(t.TempDir(), "a ")
	if err := os.WriteFile(padded, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		list string
		nul  bool
		want []Item
	}{
		{padded + "\n\ufffd\n\"q\"\n# c\n", false, []Item{{padded, 1}, {"\ufffd", 2}, {`"q"`, 3}, {"# c", 4}}},
		{" a \x00caf\xe9\x00", true, []Item{{" a ", 1}, {"caf\xe9", 2}}},
		{"a\nb\r\x00\x00 \x00c\n\x00", true, []Item{{"a\nb\r", 1}, {" ", 3}, {"c\n", 4}}},
		{"", false, nil},
	} {
		if got, err := plainItems([]byte(tt.list), tt.nul); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%q: %v, %v", tt.list, got, err)
		}
	}
}

func TestReadList_passesTheNameOfAFileInALegacyEncoding(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "caf\xe9")
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Skipf("this file system takes only Unicode: %v", err)
	}
	for _, format := range []Format{{}, asCSV, atCommas} {
		if got, want := outcome(program(format), name+"\n"), cli.Quote("--", name); got != want {
			t.Errorf("%+v: %s, want %s", format, got, want)
		}
	}
}

func TestLines_sayWhatIsWrong(t *testing.T) {
	for list, want := range map[string]string{
		"a\nb\x00c\x00":                 "line 2 has a zero byte",
		"\xff\xfe\x00\x00a\x00\x00\x00": "line 1 has a zero byte", // UTF-32
	} {
		if _, err := plainItems([]byte(list), false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", list, err, want)
		}
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00"), false)
	f.Add([]byte("a\x00b\n"), true)
	f.Fuzz(func(t *testing.T, data []byte, nul bool) {
		items, _ := plainItems(data, nul)
		for _, item := range items {
			if item.Text == "" || strings.Contains(item.Text, "\x00") || !nul && strings.Contains(item.Text, "\n") {
				t.Errorf("%q is no argument", item.Text)
			}
		}
	})
}
