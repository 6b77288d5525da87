-- LOG_VERBOSITY has no effect without ON_ERROR.
create table t (a int)

copy t to stdout (log_verbosity verbose)

copy t to stdout (log_verbosity default)

copy t to stdout (log_verbosity silent)

copy t to stdout (log_verbosity 'loud')

copy t to stdout (log_verbosity)
