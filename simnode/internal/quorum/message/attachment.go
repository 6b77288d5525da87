package message

import "slices"

// The writes of a part are encoded once, by their origin. They travel beside each message that
// carries the part, so that head, storage nodes, checkpoints and caches all keep the same bytes.

// EncodeShared is Encode that doesn't copy the writes of a part. They are the attachment, which
// is nil for any other message.
func EncodeShared(m Message) (payload, attachment []byte) {
	m, attachment = swap(m, nil)
	return Encode(m), attachment
}

// Encoder encodes the messages of one sender. Most of a commit's messages have only a few numbers, and no
// receiver keeps their bytes. So the payloads of many messages share one array.
// The zero value is ready, for one goroutine at a time.
type Encoder struct {
	writer writer
	free   []byte // free is the empty rest of the shared array
}

// Encode returns what EncodeShared does.
func (e *Encoder) Encode(m Message) (payload, attachment []byte) {
	const arrayBytes = 512 // some fifty messages
	m, attachment = swap(m, nil)
	if size := sizeHint(m); size > fieldBytes {
		return e.writer.message(make([]byte, 0, size), m), attachment
	}
	if cap(e.free) < fieldBytes {
		e.free = make([]byte, 0, arrayBytes)
	}
	payload = e.writer.message(e.free, m)
	e.free = payload[len(payload):]
	return slices.Clip(payload), attachment
}

// DecodeShared reads what EncodeShared or Encode has returned. The result aliases both slices.
func DecodeShared(payload, attachment []byte) (Message, error) {
	m, err := Decode(payload)
	if err == nil && attachment != nil {
		m, _ = swap(m, attachment)
	}
	return m, err
}

// swap exchanges the writes of the part that a message carries, if it does.
func swap(m Message, writes Packed) (_ Message, old Packed) {
	switch v := m.(type) {
	case Append:
		if v.Record.Kind == RecordPart {
			old, v.Record.Packed = v.Record.Packed, writes
			return v, old
		}
	case Accept:
		if v.Record.Kind == RecordPart {
			old, v.Record.Packed = v.Record.Packed, writes
			return v, old
		}
	case Committed:
		if v.Record.Kind == RecordPart {
			old, v.Record.Packed = v.Record.Packed, writes
			return v, old
		}
	}
	return m, nil
}
