package message

// The writes of a part are encoded once, by their origin. They travel beside each message that
// carries the part, so that head, storage nodes, checkpoints and caches all keep the same bytes.

// EncodeShared is Encode that doesn't copy the writes of a part. They are the attachment, which
// is nil for any other message.
func EncodeShared(m Message) (payload, attachment []byte) {
	m, attachment = swap(m, nil)
	return Encode(m), attachment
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
