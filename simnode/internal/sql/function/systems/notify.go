package systems

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func notices() map[string]core.Code {
	return map[string]core.Code{
		"pg_notify": {Fn: notify}, "pg_listening_channels": {Rows: listeningChannels},
		"pg_notification_queue_usage": always(0.0), // notifications leave at once
	}
}

// notify is pg_notify(). A missing text is an empty one.
func notify(c *core.Context, args []types.Datum) (types.Datum, error) {
	if c.Notify == nil {
		return nil, sqlerr.Unsupported("function pg_notify here")
	}
	channel, _ := args[0].(string)
	payload, _ := args[1].(string)
	return types.Void{}, c.Notify(channel, payload)
}

func listeningChannels(c *core.Context, _ []types.Datum) iter.Seq2[types.Datum, error] {
	return func(yield func(types.Datum, error) bool) {
		if c.Listening == nil {
			return
		}
		for _, channel := range c.Listening() {
			if !yield(channel, nil) {
				return
			}
		}
	}
}
