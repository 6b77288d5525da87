package dsn

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// fileLines returns the lines of a service file or a password file, without their ends. A line
// ends with LF, CRLF or CR. The file is in UTF-8, or in UTF-16 with a byte order mark, as
// Windows PowerShell writes it.
func fileLines(text string) []string {
	switch {
	case strings.HasPrefix(text, "\xff\xfe"):
		text = decodeUTF16([]byte(text), binary.LittleEndian)
	case strings.HasPrefix(text, "\xfe\xff"):
		text = decodeUTF16([]byte(text), binary.BigEndian)
	}
	text = strings.TrimPrefix(text, "\ufeff")
	return strings.Split(lineEnds.Replace(text), "\n")
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

func decodeUTF16(data []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}
