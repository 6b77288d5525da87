package replica_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/replica"
)

func popAll(r *replica.Replica, now time.Duration) (list []txlog.LSN) {
	for e, ok := r.Pop(now); ok; e, ok = r.Pop(now) {
		list = append(list, e.LSN)
	}
	return list
}

func TestCheckpointClosesAGapAfterTheLag(t *testing.T) {
	r := replica.New(replica.Config{})
	r.SetLag(time.Second)
	for _, lsn := range []txlog.LSN{1, 5, 11} {
		r.Offer(replica.Entry{LSN: lsn}, 0)
	}
	require.False(t, r.Wants(1))
	require.True(t, r.Wants(10))
	c := new(checkpoint.Checkpoint).Fold(10, func(txlog.LSN) message.Record { return message.Record{Kind: message.RecordCommit} })
	r.Jump(c, 13, time.Second)
	require.Equal(t, []txlog.LSN{1}, popAll(r, time.Second))
	require.Equal(t, []txlog.LSN{10, 11}, popAll(r, 2*time.Second))
	fetch, due := r.Tick(2 * time.Second)
	require.True(t, due)
	require.EqualValues(t, 11, fetch.From)
}

func TestWaitingRecordsAreBoundedByBytes(t *testing.T) {
	r, part := replica.New(replica.Config{}), message.Record{Packed: make([]byte, 16<<20)}
	for _, lsn := range []txlog.LSN{2, 3, 4, 5, 6, 7, 1} {
		r.Offer(replica.Entry{LSN: lsn, Record: part}, 0)
	}
	require.Equal(t, []txlog.LSN{1, 2, 3, 4, 5}, popAll(r, 0))
	fetch, _ := r.Tick(time.Second)
	require.EqualValues(t, 5, fetch.From)
}
