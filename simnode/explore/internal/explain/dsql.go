package explain

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

const (
	noLockWaits = " On DSQL nothing waits for a lock: FOR UPDATE only makes the later COMMIT fail, and only for rows that exist."
	fixCommon   = "update one row that all copies share, or select it FOR UPDATE, in the transaction that checks. Retry the whole transaction on 40001."
)

// onDSQL replaces the parts of an advice that count on locks or on SQL that Aurora DSQL refuses.
func (a anomaly) onDSQL(usual advice) advice {
	isRace := len(a.run.Struck()) == 0
	switch {
	case a.Kind == report.LostUpdate:
		return advice{
			usual.cause + " DSQL only notices that if the read is in the transaction that writes.",
			a.lostUpdate("Read and write in one transaction. Retry on 40001, and read again in each attempt.").fix,
		}
	case a.Kind == report.Duplicate:
		return advice{
			usual.cause + noLockWaits,
			"If the rows share a key, add a unique index and use INSERT ... ON CONFLICT. Otherwise " + fixCommon,
		}
	case a.Kind == report.WriteSkew:
		return advice{
			usual.cause + " DSQL's snapshot isolation allows that, because plain reads never conflict.",
			"Read every row that the decision depends on with SELECT ... FOR UPDATE, and retry the whole transaction on 40001. " +
				"If the decision depends on rows that don't exist yet, also update one row that all copies share.",
		}
	case a.Kind == report.NotSerial && (a.checkThenAct() || a.racesInsertWithDelete()):
		return advice{usual.cause + noLockWaits, "Make the copies conflict: " + fixCommon}
	case a.Kind == report.NotSerial:
		return advice{usual.cause, "Put the reads and writes that belong together into one transaction, and take results from RETURNING. " +
			"If they are in one already, read with SELECT ... FOR UPDATE, and retry on 40001."}
	case a.Kind == report.Contention:
		return advice{usual.cause, "Retry the whole transaction on 40001, and insert with ON CONFLICT."}
	case a.Kind == report.Invariant:
		return advice{usual.cause, "Put the writes that maintain the invariant into one transaction. Read the rows that they depend on with SELECT ... FOR UPDATE, and retry on 40001."}
	case a.Kind == report.WrittenTwice && isRace && a.repeatsCall() && !a.changesKey():
		return advice{
			"Each copy made the call before the other had committed." + noLockWaits,
			fixIdempotencyKey + " Or commit a claim first, and make the call after that commit.",
		}
	case a.Kind == report.WrittenTwice && isRace && a.isWorker() && !a.repeatsCall():
		return advice{usual.cause + noLockWaits, "Claim a job with an UPDATE, commit the claim before the handler runs, and poll again after 40001."}
	}
	return advice{
		strings.ReplaceAll(usual.cause, "but its response was lost", "but the client got an error"),
		strings.NewReplacer(" and 40P01", "", "After a connection error", "After a connection error or XX000").Replace(usual.fix),
	}
}
