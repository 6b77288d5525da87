package report

import (
	"encoding/binary"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func inUTF16(order binary.AppendByteOrder, text string) (encoded []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = order.AppendUint16(encoded, unit)
	}
	return encoded
}

const (
	idBeyondASCII = "v10 race: POST /pay; damages konten.größe, 𠮷.n"
	savedBaseline = "{\r\n" + `"version": 1, "findings": [{"id": "` + idBeyondASCII + `"}]` + "\r\n}\r\n"
)

func TestABaselineIsReadAsWindowsSavesIt(t *testing.T) {
	for name, text := range map[string][]byte{
		"UTF-8":                        []byte(savedBaseline),
		"UTF-8 with a byte order mark": []byte("\ufeff" + savedBaseline),
		"UTF-16 as from PowerShell":    inUTF16(binary.LittleEndian, "\ufeff"+savedBaseline),
		"UTF-16 in big-endian order":   inUTF16(binary.BigEndian, "\ufeff"+savedBaseline),
	} {
		t.Run(name, func(t *testing.T) {
			r, err := Parse(text)
			require.NoError(t, err)
			require.Equal(t, []string{idBeyondASCII}, r.IDs())
		})
	}
}

func TestTheErrorOfABaselineInAnotherEncodingSaysHowToSaveIt(t *testing.T) {
	for name, text := range map[string][]byte{
		"UTF-16 without a byte order mark": inUTF16(binary.LittleEndian, savedBaseline),
		"UTF-32":                           []byte("\xff\xfe\x00\x00{\x00\x00\x00}\x00\x00\x00"),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse(text)
			require.ErrorContains(t, err, "save it as UTF-8")
		})
	}
}
