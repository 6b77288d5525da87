package systems

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

func notices() map[string]builtin.Code {
	return map[string]builtin.Code{
		"pg_notify": {Fn: notify}, "pg_listening_channels": {Rows: listeningChannels},
		"pg_notification_queue_usage": always(0.0), // notifications leave at once
	}
}

// notify is pg_notify(). A missing text is an empty one.
func notify(c *builtin.Context, args []types.Datum) (types.Datum, error) {
	if c.Notify == nil {
		return nil, sqlerr.Unsupported("function pg_notify here")
	}
	channel, _ := args[0].(string)
	payload, _ := args[1].(string)
	return types.Void{}, c.Notify(channel, payload)
}

func listeningChannels(c *builtin.Context, _ []types.Datum) iter.Seq2[types.Datum, error] {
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
