package mvcc

import "github.com/anywriter/anywriter/simnode/internal/cache/notify"

// notifyQueue has the notifications that a commit will send, in order and without duplicates. The
// zero value is empty.
type notifyQueue struct {
	list   []notify.Notification
	queued map[notify.Notification]bool // queued has exactly the elements of list.
}

func (q *notifyQueue) add(n notify.Notification) {
	if q.queued[n] {
		return
	}
	if q.queued == nil {
		q.queued = map[notify.Notification]bool{}
	}
	q.queued[n] = true
	q.list = append(q.list, n)
}

func (q *notifyQueue) mark() int { return len(q.list) }

func (q *notifyQueue) rollbackTo(mark int) {
	for len(q.list) > mark {
		last := len(q.list) - 1
		delete(q.queued, q.list[last])
		q.list = q.list[:last]
	}
}
