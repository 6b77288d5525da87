package otel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	// TextNone shows neither.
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
		return nil, fmt.Errorf("anywriter: otel.Config.Text is %d, allowed are TextSanitized, TextFull and TextNone", config.Text)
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
	stopListening := c.Listen(cluster.EventListener{Attempted: r.attempted})
	return sync.OnceValue(func() error {
		stopListening()
		return registration.Unregister()
	}), nil
}

// reporter turns the attempts of one cluster into spans and measurements.
type reporter struct {
	name           string
	text           Text
	tracer         trace.Tracer
	duration, wait metric.Float64Histogram
}

func (r *reporter) attempted(ctx context.Context, a cluster.AttemptEvent) {
	operation := cmp.Or(a.Command, operationOf(a.SQL))
	if a.Batch > 1 {
		operation = "BATCH"
	}
	attrs := r.attributes(a, operation)
	ctx, span := r.tracer.Start(ctx, cmp.Or(operation, a.Database, "postgresql"),
		trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(a.Start), trace.WithAttributes(attrs...))
	if span.IsRecording() {
		r.describe(span, a, operation)
	}
	span.End(trace.WithTimestamp(a.Start.Add(a.Duration)))
	r.duration.Record(ctx, a.Duration.Seconds(), metric.WithAttributeSet(attribute.NewSet(attrs...)))
	if a.Waited > 0 && a.Node != "" {
		r.wait.Record(ctx, a.Waited.Seconds(), metric.WithAttributes(r.pool(a.Node)))
	}
}

// describe adds what is too expensive for a span that isn't sampled, or too varied for a metric.
func (r *reporter) describe(span trace.Span, a cluster.AttemptEvent, operation string) {
	span.SetAttributes(attemptKey.Int(a.Number))
	if a.Batch > 1 {
		span.SetAttributes(semconv.DBOperationBatchSize(a.Batch))
	}
	if a.SQL != "" && r.text != TextNone {
		text := sanitize(a.SQL)
		if table := tableOf(text); table != "" && operation != "" {
			span.SetName(operation + " " + table)
			span.SetAttributes(semconv.DBQuerySummary(operation + " " + table))
		}
		if r.text == TextFull {
			text = clip(a.SQL)
		}
		span.SetAttributes(semconv.DBQueryText(text))
	}
	switch {
	case a.Err == nil:
	case r.text == TextFull:
		span.SetStatus(codes.Error, clip(a.Err.Error()))
	default:
		span.SetStatus(codes.Error, errorType(a.Err))
	}
}
