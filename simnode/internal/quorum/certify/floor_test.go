package certify_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/certify"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

func write(c *certify.Certifier, lsn txlog.LSN, key int) {
	c.Apply(lsn, &message.Record{Kind: message.RecordCommit, Keys: []txlog.KeyRef{{Key: txlog.Key(strconv.Itoa(key)), Mode: txlog.ModeWritten}}})
}

func TestIndexFollowsTheOldestTransaction(t *testing.T) {
	c := certify.New(certify.Config{})
	for lsn := txlog.LSN(1); lsn <= 20_000; lsn++ {
		write(c, lsn, int(lsn))
		c.Forget(lsn - min(lsn, 100))
		require.Less(t, c.Indexed(), 1500)
	}
	require.Equal(t, message.RejectCommitted, c.Propose(message.Propose{TxID: tx("1.1"), Keys: keys(t, "W 19901@19900")}, 0).Reason)
	require.Equal(t, message.RejectTooOld, c.Propose(message.Propose{TxID: tx("1.2"), Keys: keys(t, "W 5@4")}, 0).Reason)
}

func TestOldTransactionHoldsTheIndexUntilItIsLarge(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c, lsn := certify.New(certify.Config{}), txlog.LSN(1)
	for ; lsn <= 400_000; lsn++ {
		write(c, lsn, int(lsn%100))
	}
	require.Zero(t, c.Floor())
	for ; lsn <= 700_000; lsn++ {
		write(c, lsn, int(lsn))
	}
	require.Greater(t, c.Floor(), txlog.LSN(300_000))
}

func TestSkipKeepsWhatIsUndecided(t *testing.T) {
	c := certify.New(certify.Config{})
	require.True(t, c.Propose(message.Propose{TxID: tx("1.1"), Keys: keys(t, "W plain@0")}, 0).Accept)
	c.Part(&message.Record{Of: tx("1.2"), Keys: keys(t, "W open@0")}, 0)
	c.Part(&message.Record{Of: tx("1.3"), Keys: keys(t, "W decided@0")}, 0)
	c.Skip(50, func(id txlog.TxID) bool { return id == tx("1.2") })
	reason := func(id, key string) message.RejectReason {
		return c.Propose(message.Propose{TxID: tx(id), Keys: keys(t, key)}, 0).Reason
	}
	require.Equal(t, message.RejectReserved, reason("2.1", "W plain@50"))
	require.Equal(t, message.RejectReserved, reason("2.2", "W open@50"))
	require.Equal(t, message.RejectTooOld, reason("2.3", "W decided@49"))
	require.Zero(t, reason("2.4", "W decided@50"))
	require.Equal(t, message.RejectTooOld, reason("1.2", ""), "a skipped commit may have overtaken it")
}
