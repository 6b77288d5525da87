package message

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// The fields of each message in bytes: put writes what get reads, in the order of
// the struct. Records stand in record.go.

func (Propose) tag() tag        { return tagPropose }
func (m Propose) put(w *writer) { w.txid(m.TxID); w.keys(m.Keys); w.lsn(m.After) }

func getPropose(r *reader) (m Propose) {
	m.TxID, m.Keys, m.After = r.txid(), r.keys(), r.lsn()
	return m
}

func (Vote) tag() tag { return tagVote }

func (m Vote) put(w *writer) {
	w.txid(m.TxID)
	w.node(m.Voter)
	w.inc(m.Inc)
	w.epoch(m.ConfigEpoch)
	w.bool(m.Accept)
	w.u8(byte(m.Reason))
	w.string(string(m.Key))
	w.txid(m.Winner)
	w.lsn(m.WinnerLSN)
}

func getVote(r *reader) (m Vote) {
	m.TxID, m.Voter, m.Inc, m.ConfigEpoch = r.txid(), r.node(), r.inc(), r.epoch()
	m.Accept, m.Reason, m.Key = r.bool(), r.reason(), txlog.Key(r.string())
	m.Winner, m.WinnerLSN = r.txid(), r.lsn()
	return m
}

func (Abort) tag() tag        { return tagAbort }
func (m Abort) put(w *writer) { w.txid(m.TxID) }

func getAbort(r *reader) (m Abort) {
	m.TxID = r.txid()
	return m
}

func (Committed) tag() tag { return tagCommitted }

func (m Committed) put(w *writer) {
	w.lsn(m.LSN)
	w.record(&m.Record)
	w.nodes(m.Holders)
	w.bool(m.AllHolders)
}

func getCommitted(r *reader) (m Committed) {
	m.LSN, m.Record, m.Holders, m.AllHolders = r.lsn(), r.record(), r.nodes(), r.bool()
	return m
}

func (Applied) tag() tag { return tagApplied }

func (m Applied) put(w *writer) {
	w.node(m.Node)
	w.inc(m.Inc)
	w.lsn(m.LSN)
	w.epoch(m.ConfigEpoch)
	w.lsn(m.Oldest)
}

func getApplied(r *reader) (m Applied) {
	m.Node, m.Inc, m.LSN, m.ConfigEpoch = r.node(), r.inc(), r.lsn(), r.epoch()
	m.Oldest = r.lsn()
	return m
}

func (Append) tag() tag        { return tagAppend }
func (m Append) put(w *writer) { w.record(&m.Record); w.epoch(m.Epoch) }

func getAppend(r *reader) (m Append) {
	m.Record, m.Epoch = r.record(), r.epoch()
	return m
}

func (Resolve) tag() tag        { return tagResolve }
func (m Resolve) put(w *writer) { w.txid(m.TxID) }

func getResolve(r *reader) (m Resolve) {
	m.TxID = r.txid()
	return m
}

func (Decided) tag() tag { return tagDecided }

func (m Decided) put(w *writer) {
	w.txid(m.TxID)
	w.lsn(m.LSN)
	w.u8(byte(m.Kind))
	w.int(m.First)
	w.nodes(m.Holders)
	w.bool(m.AllHolders)
	w.string(m.Why)
}

func getDecided(r *reader) (m Decided) {
	m.TxID, m.LSN, m.Kind, m.First = r.txid(), r.lsn(), r.kind(), r.int()
	m.Holders, m.AllHolders, m.Why = r.nodes(), r.bool(), r.string()
	return m
}

func (FenceRequest) tag() tag { return tagFenceRequest }

func (m FenceRequest) put(w *writer) {
	w.node(m.Node)
	w.inc(m.Expect)
	w.uint(m.BootID)
}

func getFenceRequest(r *reader) (m FenceRequest) {
	m.Node, m.Expect, m.BootID = r.node(), r.inc(), r.u64()
	return m
}

func (FenceReply) tag() tag { return tagFenceReply }

func (m FenceReply) put(w *writer) {
	w.node(m.Node)
	w.inc(m.Inc)
	w.uint(m.BootID)
	w.lsn(m.LSN)
	w.bool(m.OK)
}

func getFenceReply(r *reader) (m FenceReply) {
	m.Node, m.Inc, m.BootID, m.LSN, m.OK = r.node(), r.inc(), r.u64(), r.lsn(), r.bool()
	return m
}

func (Fetch) tag() tag        { return tagFetch }
func (m Fetch) put(w *writer) { w.lsn(m.From); w.uint(uint64(m.Limit)); w.bool(m.Wait) }

func getFetch(r *reader) (m Fetch) {
	m.From, m.Limit, m.Wait = r.lsn(), r.u32(), r.bool()
	return m
}

func (FetchReply) tag() tag { return tagFetchReply }

func (m FetchReply) put(w *writer) {
	w.lsn(m.From)
	w.uint(uint64(len(m.Records)))
	for i := range m.Records {
		w.record(&m.Records[i])
	}
	w.lsn(m.VDL)
}

func getFetchReply(r *reader) (m FetchReply) {
	m.From = r.lsn()
	if n := r.count(minRecordBytes); n > 0 {
		m.Records = make([]Record, 0, min(n, 1024))
		for ; n > 0 && r.err == nil; n-- {
			m.Records = append(m.Records, r.record())
		}
	}
	m.VDL = r.lsn()
	return m
}

func (Accept) tag() tag { return tagAccept }

func (m Accept) put(w *writer) {
	w.epoch(m.Epoch)
	w.epoch(m.Round)
	w.epoch(m.Volume)
	w.lsn(m.LSN)
	w.lsn(m.Tail)
	w.lsn(m.VDL)
	w.record(&m.Record)
}

func getAccept(r *reader) (m Accept) {
	m.Epoch, m.Round, m.Volume = r.epoch(), r.epoch(), r.epoch()
	m.LSN, m.Tail, m.VDL, m.Record = r.lsn(), r.lsn(), r.lsn(), r.record()
	return m
}

func (Accepted) tag() tag { return tagAccepted }

func (m Accepted) put(w *writer) {
	w.uint(uint64(m.Storage))
	w.epoch(m.Epoch)
	w.epoch(m.Round)
	w.epoch(m.Volume)
	w.lsn(m.LSN)
	w.nodes(m.Holders)
	w.bool(m.AllHolders)
}

func getAccepted(r *reader) (m Accepted) {
	m.Storage, m.Epoch, m.Round, m.Volume, m.LSN = r.storage(), r.epoch(), r.epoch(), r.epoch(), r.lsn()
	m.Holders, m.AllHolders = r.nodes(), r.bool()
	return m
}

func (LeaseRequest) tag() tag { return tagLeaseRequest }

func (m LeaseRequest) put(w *writer) {
	w.node(m.Node)
	w.inc(m.Inc)
	w.uint(m.ReqID)
	w.uint(m.Nonce)
}

func getLeaseRequest(r *reader) (m LeaseRequest) {
	m.Node, m.Inc, m.ReqID, m.Nonce = r.node(), r.inc(), r.u64(), r.u64()
	return m
}

func (LeaseGrant) tag() tag { return tagLeaseGrant }

func (m LeaseGrant) put(w *writer) {
	w.uint(uint64(m.Storage))
	w.uint(m.ReqID)
	w.lsn(m.Tail)
	w.uint(m.Nonce)
	w.bool(m.Refused)
}

func getLeaseGrant(r *reader) (m LeaseGrant) {
	m.Storage, m.ReqID, m.Tail = r.storage(), r.u64(), r.lsn()
	m.Nonce, m.Refused = r.u64(), r.bool()
	return m
}

func (Release) tag() tag        { return tagRelease }
func (m Release) put(w *writer) { w.node(m.Node); w.inc(m.Inc) }

func getRelease(r *reader) (m Release) {
	m.Node, m.Inc = r.node(), r.inc()
	return m
}

func (Forward) tag() tag        { return tagForward }
func (m Forward) put(w *writer) { w.node(m.To); w.bool(m.Deaf); m.Applied.put(w) }

func getForward(r *reader) (m Forward) {
	m.To, m.Deaf, m.Applied = r.node(), r.bool(), getApplied(r)
	return m
}
