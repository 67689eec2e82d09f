package telemetry

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/sdk/trace"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

// The retry and size limits are those of OpenTelemetry's exporters.
const (
	firstRetry       = 5 * time.Second
	longestRetry     = 30 * time.Second
	retryFor         = time.Minute
	maxRequestBytes  = 64 << 20
	maxResponseBytes = 4 << 20
)

const (
	protobufType = "application/x-protobuf"
	jsonType     = "application/json"
)

// A spanExporter sends spans to a collector in OTLP over HTTP. It stands in for OpenTelemetry's otlptracehttp, which links
// gRPC and a hundred other packages into every program. The exporter for metrics doesn't, so we use it as it is.
type spanExporter struct {
	spanSettings
	client  *http.Client
	stopped context.Context
	stop    context.CancelFunc
}

func newSpanExporter(s spanSettings) *spanExporter {
	// Programs may have replaced http.DefaultTransport, for example with one that traces its requests.
	x := &spanExporter{spanSettings: s, client: &http.Client{Transport: &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		TLSClientConfig:     s.tls,
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     90 * time.Second,
		ForceAttemptHTTP2:   true,
	}}}
	x.stopped, x.stop = context.WithCancel(context.Background())
	return x
}

// Shutdown cancels running exports.
func (x *spanExporter) Shutdown(context.Context) error {
	x.stop()
	x.client.CloseIdleConnections()
	return nil
}

// ExportSpans sends a batch, and retries after transient failures. The timeout covers all attempts.
func (x *spanExporter) ExportSpans(ctx context.Context, spans []trace.ReadOnlySpan) error {
	if len(spans) == 0 {
		return nil
	}
	body, err := x.encode(spans)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(x.stopped, cancel)()
	if x.timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, x.timeout)
		defer cancel()
	}
	pauses := clock.Backoff{First: firstRetry, Max: longestRetry}
	for giveUp := time.Now().Add(retryFor); ; {
		err := x.post(ctx, body)
		transient, ok := errors.AsType[transientError](err)
		if !ok {
			return err
		}
		pause := max(pauses.Next(), transient.retryAfter)
		if pause > time.Until(giveUp) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// encode returns the body of a request.
func (x *spanExporter) encode(spans []trace.ReadOnlySpan) (body []byte, err error) {
	request := &collectorpb.ExportTraceServiceRequest{ResourceSpans: groupSpans(spans)}
	if x.isJSON {
		body, err = json.Marshal(jsonObject(request.ProtoReflect()))
	} else {
		body, err = proto.Marshal(request)
	}
	switch {
	case err != nil:
		return nil, err
	case len(body) > maxRequestBytes:
		return nil, fmt.Errorf("a batch of %d spans exceeds %d bytes", len(spans), maxRequestBytes)
	case !x.isGzip:
		return body, nil
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return compressed.Bytes(), err
}

// A transientError is a failure that OTLP says to retry.
type transientError struct {
	error
	retryAfter time.Duration // the pause that the collector asked for, or 0
}

// post makes one attempt.
func (x *spanExporter) post(ctx context.Context, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, x.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("User-Agent", "Vatwork OTLP Exporter Go")
	for name, value := range x.headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", protobufType)
	if x.isJSON {
		request.Header.Set("Content-Type", jsonType)
	}
	if x.isGzip {
		request.Header.Set("Content-Encoding", "gzip")
	}
	response, err := x.client.Do(request)
	if isTransient(err) {
		return transientError{error: err}
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxResponseBytes))
	if err != nil {
		return fmt.Errorf("reading the response of %s: %w", x.url, err)
	}
	if response.StatusCode/100 == 2 {
		return partialFailure(response.Header.Get("Content-Type"), answer)
	}
	err = fmt.Errorf("%s responded with %s: %s", x.url, response.Status, bytes.TrimSpace(answer))
	switch response.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return transientError{err, retryAfter(response.Header.Get("Retry-After"))}
	}
	return err
}

// isTransient reports whether a request failed because the collector is unreachable or hung up. TLS failures and unknown host
// names are permanent.
func isTransient(err error) bool {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.IsTemporary || dns.IsTimeout
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return true
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "local error" && op.Op != "remote error" // These two are TLS alerts.
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// retryAfter parses a Retry-After header, which holds seconds or a date.
func retryAfter(header string) time.Duration {
	if date, err := http.ParseTime(header); err == nil {
		return time.Until(date)
	}
	seconds, _ := strconv.ParseUint(header, 10, 32) // 0 if it is no number, and the maximum if it is too large
	return time.Duration(seconds) * time.Second
}

// partialFailure returns an error if the response to a successful request lists rejected spans or a warning.
func partialFailure(contentType string, answer []byte) error {
	var rejected int64
	var message string
	switch mediaType, _, _ := mime.ParseMediaType(contentType); {
	case len(answer) == 0:
	case mediaType == protobufType:
		var r collectorpb.ExportTraceServiceResponse
		if err := proto.Unmarshal(answer, &r); err != nil {
			return fmt.Errorf("decoding the collector's response: %w", err)
		}
		rejected, message = r.GetPartialSuccess().GetRejectedSpans(), r.GetPartialSuccess().GetErrorMessage()
	case mediaType == jsonType:
		var r struct {
			PartialSuccess struct {
				RejectedSpans json.Number
				ErrorMessage  string
			}
		}
		if err := json.Unmarshal(answer, &r); err != nil {
			return fmt.Errorf("decoding the collector's response: %w", err)
		}
		rejected, _ = r.PartialSuccess.RejectedSpans.Int64()
		message = r.PartialSuccess.ErrorMessage
	}
	if rejected == 0 && message == "" {
		return nil
	}
	return fmt.Errorf("the collector rejected %d spans: %s", rejected, message)
}
