package cluster

// SafeToRetry answers pgconn.SafeToRetry in place of the cause: it is true if the outcome is
// NotSent. IsRetryable also accepts work that was sent and undone.
func (e *OpError) SafeToRetry() bool { return OutcomeOf(e) == NotSent }

// SafeToRetry is that of OpError.
func (e *RetryError) SafeToRetry() bool { return OutcomeOf(e) == NotSent }

// SafeToRetry is always false: the closure has run.
func (e *ClosureError) SafeToRetry() bool { return false }

// SafeToRetry is always true; see OpError.
func (e *NoNodeError) SafeToRetry() bool { return true }

// SafeToRetry is always false. It answers pgconn.SafeToRetry in place of the cause.
func (e *OutcomeUnknownError) SafeToRetry() bool { return false }
