package prepared

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// DescribeMore has several texts described in one flush, right after Describe. named says
// that Describe has given its statement a name; DML then gets one here, too.
func (p *Preparer) DescribeMore(ctx context.Context, texts []string, named bool) ([]*Entry, error) {
	if len(texts) == 0 {
		return nil, nil
	}
	names, infos := make([]string, len(texts)), make([]stmtclass.Info, len(texts))
	pipe := p.conn.StartPipeline(ctx)
	for i, sql := range texts {
		if infos[i] = stmtclass.Classify(sql); named && infos[i].DML {
			names[i] = Name(sql)
		}
		pipe.SendPrepare(names[i], sql, nil)
	}
	entries := make([]*Entry, len(texts))
	err := pipe.Sync()
	for i := 0; err == nil && i < len(texts); i++ {
		var desc *pgconn.StatementDescription
		if desc, err = readPrepared(pipe, new(trace.Span)); err == nil {
			desc.Name, desc.SQL = names[i], texts[i]
			entries[i] = entry(desc)
			entries[i].Info = infos[i]
		}
	}
	if err == nil {
		return entries, pipe.Close()
	}
	for _, name := range names {
		if name != "" {
			p.cache.Abandon(name) // the server may have prepared it
		}
	}
	if isTaken(err) {
		p.Missing()
	}
	return nil, Abandon(pipe, err)
}
