package otel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/anywriter/anywriter/cluster"
)

const scope = "github.com/anywriter/anywriter/cluster/otel"

// Text says how much of statements and errors a span shows.
type Text uint8

const (
	// TextSanitized is the default: statements with ? for each literal and without
	// comments. Errors have only their type, because messages quote values.
	TextSanitized Text = iota
	// TextFull shows statements and error messages as they are.
	TextFull
	// TextNone shows neither. A statement's summary has its operation, but no table.
	TextNone
)

// Config says where to report. The zero value uses the global providers.
type Config struct {
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider
	// Name tells the clusters of one program apart. It is the attribute anywriter.cluster,
	// and the beginning of each pool's name. Empty means "default".
	Name string
	Text Text
}

// Instrument reports what c does until stop is called, which is idempotent. Call stop when
// the cluster is closed; the meter provider keeps it otherwise.
func Instrument(c *cluster.Cluster, config Config) (stop func() error, err error) {
	if c == nil {
		return nil, errors.New("anywriter: otel.Instrument: the cluster is nil")
	}
	if config.Text > TextNone {
		return nil, fmt.Errorf("anywriter: otel.Config.Text is %d: want TextSanitized, TextFull or TextNone", config.Text)
	}
	if config.TracerProvider == nil {
		config.TracerProvider = global.GetTracerProvider()
	}
	if config.MeterProvider == nil {
		config.MeterProvider = global.GetMeterProvider()
	}
	r := &reporter{
		name: cmp.Or(config.Name, "default"), text: config.Text,
		tracer: config.TracerProvider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)),
	}
	registration, err := r.register(config.MeterProvider.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL)), c)
	if err != nil {
		return nil, fmt.Errorf("anywriter: otel.Instrument: %w", err)
	}
	stopListening := c.Listen(cluster.EventListener{Calling: r.calling, Attempted: r.attempted})
	return sync.OnceValue(func() error {
		stopListening()
		return registration.Unregister()
	}), nil
}

// reporter turns the calls and attempts of one cluster into spans and measurements.
type reporter struct {
	name                    string
	text                    Text
	tracer                  trace.Tracer
	duration, attempt, wait metric.Float64Histogram
	measured                summarySet
}

// calling starts the span of a call.
func (r *reporter) calling(ctx context.Context, c cluster.CallEvent) (context.Context, func(cluster.CallEvent)) {
	summary := r.summarize(c)
	ctx, span := r.tracer.Start(ctx, cmp.Or(strings.TrimSpace(c.Command+" "+summary), c.Database, "postgresql"),
		trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(c.Start), trace.WithAttributes(r.callAttributes(c, summary)...))
	return ctx, func(c cluster.CallEvent) {
		attrs := r.callAttributes(c, summary)
		if span.IsRecording() {
			span.SetAttributes(attrs...)
			r.describe(span, c)
		}
		span.End(trace.WithTimestamp(c.Start.Add(c.Duration)))
		if !r.measured.admits(summary) {
			attrs = r.callAttributes(c, operationsOf(textsOf(c)))
		}
		r.duration.Record(ctx, c.Duration.Seconds(), metric.WithAttributeSet(attribute.NewSet(attrs...)))
	}
}

// summarize returns a call's db.query.summary, or "". With TextNone it names no table.
func (r *reporter) summarize(c cluster.CallEvent) string {
	if r.text == TextNone {
		return operationsOf(textsOf(c))
	}
	return summaryOf(textsOf(c))
}

// textsOf returns the texts of a batch, or the one text of another call.
func textsOf(c cluster.CallEvent) []string {
	if len(c.Batch) > 1 {
		return c.Batch
	}
	return []string{c.SQL}
}

// describe adds what is too expensive for a span that isn't sampled, or too varied for a metric.
func (r *reporter) describe(span trace.Span, c cluster.CallEvent) {
	span.SetAttributes(attemptsKey.Int(c.Attempts))
	r.setStatus(span, c.Err)
	if len(c.Batch) > 1 {
		span.SetAttributes(semconv.DBOperationBatchSize(len(c.Batch)))
	}
	if c.SQL == "" || r.text == TextNone {
		return
	}
	show := sanitize
	if r.text == TextFull {
		show = clip
	}
	span.SetAttributes(semconv.DBQueryText(joined(textsOf(c), show)))
}

// attempted records an attempt below the span of its call. It is no client span, so that
// a call counts once.
func (r *reporter) attempted(ctx context.Context, a cluster.AttemptEvent) {
	attrs := r.attemptAttributes(a)
	ctx, span := r.tracer.Start(ctx, "attempt", trace.WithTimestamp(a.Start), trace.WithAttributes(attrs...))
	if span.IsRecording() {
		span.SetAttributes(attemptKey.Int(a.Number))
		r.setStatus(span, a.Err)
	}
	span.End(trace.WithTimestamp(a.Start.Add(a.Duration)))
	r.attempt.Record(ctx, a.Duration.Seconds(), metric.WithAttributeSet(attribute.NewSet(attrs...)))
	if a.Waited > 0 && a.Node != "" {
		r.wait.Record(ctx, a.Waited.Seconds(), metric.WithAttributes(r.pool(a.Node)))
	}
}

func (r *reporter) setStatus(span trace.Span, err error) {
	switch {
	case err == nil:
	case r.text == TextFull:
		span.SetStatus(codes.Error, clip(err.Error()))
	default:
		span.SetStatus(codes.Error, errorType(err))
	}
}
