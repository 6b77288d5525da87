package message

// The byte form of the messages in storage.go.

const (
	tagReign tag = codecVersion + 32 + iota
	tagFollow
	tagDeclined
	tagCheckpoint
	tagReconfigure
	tagConfigured
	tagPulse
	tagStanding
	tagPrepare
	tagPromise
	tagFill
	tagFilled
)

// storageMessage is reader.message for these tags.
func (r *reader) storageMessage(t tag) Message {
	switch t {
	case tagReign:
		return Reign{r.epoch()}
	case tagFollow:
		return Follow{r.lsn(), r.txid()}
	case tagDeclined:
		return Declined{r.txid(), r.epoch(), r.lsn(), r.string()}
	case tagCheckpoint:
		return Checkpoint{r.lsn(), r.pieces(), r.lsn(), r.outcomes()}
	case tagReconfigure:
		return Reconfigure{r.epoch(), r.nodes()}
	case tagConfigured:
		return Configured{r.epoch(), r.nodes()}
	case tagPulse:
		return Pulse{r.epoch(), r.epoch(), r.epoch(), r.lsn(), r.lsn(), r.bool()}
	case tagStanding:
		return Standing{r.storage(), r.epoch(), r.epoch(), r.bool(), r.bool()}
	case tagPrepare:
		return Prepare{r.epoch(), r.epoch()}
	case tagPromise:
		return Promise{r.storage(), r.epoch(), r.epoch(), r.epoch(), r.epoch(), r.lsn(), r.lsn(), r.slots()}
	case tagFill:
		return Fill{r.lsn()}
	case tagFilled:
		return Filled{r.slots()}
	default:
		return nil
	}
}

func (Reign) tag() tag       { return tagReign }
func (Follow) tag() tag      { return tagFollow }
func (Declined) tag() tag    { return tagDeclined }
func (Checkpoint) tag() tag  { return tagCheckpoint }
func (Reconfigure) tag() tag { return tagReconfigure }
func (Configured) tag() tag  { return tagConfigured }
func (Pulse) tag() tag       { return tagPulse }
func (Standing) tag() tag    { return tagStanding }
func (Prepare) tag() tag     { return tagPrepare }
func (Promise) tag() tag     { return tagPromise }
func (Fill) tag() tag        { return tagFill }
func (Filled) tag() tag      { return tagFilled }

func (m Reign) put(w *writer) { w.epoch(m.Epoch) }

func (m Follow) put(w *writer) { w.lsn(m.Applied); w.txid(m.Open) }

func (m Declined) put(w *writer) {
	w.txid(m.TxID)
	w.epoch(m.Epoch)
	w.lsn(m.LSN)
	w.string(m.Why)
}

func (m Checkpoint) put(w *writer) {
	w.lsn(m.LSN)
	w.pieces(m.Pieces)
	w.lsn(m.VDL)
	w.outcomes(m.Outcomes)
}

func (m Reconfigure) put(w *writer) { w.epoch(m.Expect); w.nodes(m.Members) }

func (m Configured) put(w *writer) { w.epoch(m.Epoch); w.nodes(m.Members) }

func (m Pulse) put(w *writer) {
	w.epoch(m.Epoch)
	w.epoch(m.Round)
	w.epoch(m.Volume)
	w.lsn(m.Tail)
	w.lsn(m.VDL)
	w.bool(m.Stalled)
}

func (m Standing) put(w *writer) {
	w.storage(m.Storage)
	w.epoch(m.Promised)
	w.epoch(m.Volume)
	w.bool(m.Led)
	w.bool(m.Asked)
}

func (m Prepare) put(w *writer) { w.epoch(m.Epoch); w.epoch(m.Volume) }

func (m Promise) put(w *writer) {
	w.storage(m.Storage)
	w.epoch(m.Promised)
	w.epoch(m.Volume)
	w.epoch(m.TailEpoch)
	w.epoch(m.Round)
	w.lsn(m.Tail)
	w.lsn(m.Settled)
	w.slots(m.Slots)
}

func (m Fill) put(w *writer) { w.lsn(m.From) }

func (m Filled) put(w *writer) { w.slots(m.Slots) }

func (w *writer) storage(v StorageID) { w.uint(uint64(v)) }

func (w *writer) pieces(v [][]byte) {
	w.uint(uint64(len(v)))
	for _, piece := range v {
		w.row(piece)
	}
}

func (r *reader) pieces() (v [][]byte) {
	for n := r.count(1); n > 0 && r.err == nil; n-- {
		v = append(v, r.row())
	}
	return v
}

func piecesSize(v [][]byte) int {
	size := 0
	for _, piece := range v {
		size += 5 + len(piece)
	}
	return size
}

func (w *writer) slots(v []Slot) {
	w.uint(uint64(len(v)))
	for _, s := range v {
		w.row(s.Payload)
		w.row(s.Attachment)
	}
}

func (r *reader) slots() (v []Slot) {
	for n := r.count(2); n > 0 && r.err == nil; n-- {
		v = append(v, Slot{r.row(), r.row()})
	}
	return v
}

func slotsSize(v []Slot) int {
	size := 0
	for _, s := range v {
		size += 10 + s.Size()
	}
	return size
}

func (w *writer) outcomes(v []Outcome) {
	w.uint(uint64(len(v)))
	for _, o := range v {
		w.txid(o.TxID)
		w.lsn(o.LSN)
		w.u8(byte(o.Kind))
		w.int(o.First)
	}
}

func (r *reader) outcomes() (v []Outcome) {
	for n := r.count(6); n > 0 && r.err == nil; n-- {
		v = append(v, Outcome{r.txid(), r.lsn(), r.kind(), r.int()})
	}
	return v
}
