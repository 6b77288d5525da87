package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// sender returns the program that sends a request. A 4xx is its result if it has got the same one in the
// recording. Any other 4xx tells the client that the work wasn't done, as an error does.
func (t *trial) sender(r *experiment.Request) Program {
	return func(ctx context.Context, c Copy) (string, error) {
		response, err := recorder.Send(ctx, c.ServiceURL, &r.Request)
		if err != nil {
			return "", err
		}
		for _, s := range response.Secrets() {
			t.secrets.Store(s, true)
		}
		switch {
		case response.Status == r.Response.Status:
		case response.Fails(), response.Status == http.StatusTooManyRequests:
			return "", errors.New(response.String())
		case response.Refuses():
			return "", &runner.Refusal{Response: response.String()}
		}
		return response.String(), nil
	}
}

// knownSecrets returns the secrets of the recording and of the responses so far. It is never nil.
func (t *trial) knownSecrets() []string {
	secrets := append([]string{}, t.recording.secrets...)
	for s := range t.secrets.Range {
		secrets = append(secrets, s.(string))
	}
	return secrets
}

// notAsRecordedError says how a request's replay differs from its recording.
type notAsRecordedError string

func (e notAsRecordedError) Error() string {
	return "it doesn't repeat its recorded result: " + string(e) + ". It may depend on the service's memory, as a session or a cache does, or on a file"
}

func (notAsRecordedError) Unwrap() error { return errNotRepeatable }

// checkStatus returns an error unless a clean run gives the first request its recorded status.
func (t *trial) checkStatus(clean *record.Run) error {
	r, c := t.requests[0], clean.Copies[0]
	want := fmt.Sprint("HTTP ", r.Response.Status)
	got, _, _ := strings.Cut(cmp.Or(c.Result, c.Error, clean.Hang), "\n")
	switch {
	case t.Kind == experiment.Pair:
		return nil
	case !strings.HasPrefix(got, want):
		return notAsRecordedError(got + " instead of " + want)
	case len(clean.Statements) == 0:
		return notAsRecordedError("it no longer uses the database")
	case r.Footprint.Effects > 0 && len(clean.Commits) == 0:
		return notAsRecordedError("it no longer writes")
	default:
		return nil
	}
}

// checkResult returns an error unless a clean run gives the first request its recorded result, apart from
// what the masks have seen to vary.
func (t *trial) checkResult(masks *mask.Masks, clean *record.Run) error {
	recorded := t.requests[0].Response
	if t.Kind != experiment.Alone || recorded.Body == traffic.Uncompared {
		return nil
	}
	resultOf := func(text string) mask.Outcome { return mask.Outcome{Results: map[int]string{1: text}} }
	masked, want := masks.Repeats(resultOf(clean.Copies[0].Result), resultOf(recorded.String())).MaskedResults(1)
	if !traffic.Resembles(masked, want) && !traffic.Resembles(clean.Copies[0].Result, recorded.String()) {
		return notAsRecordedError("the response has another body or location")
	}
	return nil
}
