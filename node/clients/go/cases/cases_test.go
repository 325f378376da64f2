// Package cases runs the client against service-cases.json, which explains the steps.
package cases

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckontest"
)

func TestClientPassesTheSharedCases(t *testing.T) {
	url := reckontest.StartNode(t)
	checkCases(t, connect(t, url), "case-")
	if items := countItems(url); items != 0 {
		t.Errorf("%d requests have bypassed the options of gRPC", items)
	}
}

func TestClientPassesTheSharedCasesMultiplexed(t *testing.T) {
	url := reckontest.StartNode(t)
	store := connect(t, url, reckon.WithMultiplexing(func(ctx context.Context) string {
		headers := propagation.MapCarrier{}
		otel.GetTextMapPropagator().Inject(ctx, headers)
		return headers.Get("traceparent")
	}))
	// These reads keep the client busy, also during the slow cases.
	var reads atomic.Int64
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			reads.Add(1)
			for range store.Read(t.Context(), "absent", nil) {
			}
		}
	}()
	checkCases(t, store, "item-")
	if items := countItems(url) - reads.Load(); items < 100 {
		t.Errorf("only %d requests of the cases were items", items)
	}
}

func connect(t *testing.T, url string, options ...grpc.DialOption) *reckon.Client {
	otel.SetTracerProvider(trace.NewTracerProvider())
	otel.SetTextMapPropagator(propagation.TraceContext{})
	options = append(options, grpc.WithStatsHandler(otelgrpc.NewClientHandler()), reckon.WithEncoder(encode))
	store := must(reckon.Connect(url+"?timeout=1m", options...))
	t.Cleanup(func() { store.Close() })
	return store
}

// countItems returns the number of requests that the node has executed in multiplexed calls.
func countItems(url string) int64 {
	port := must(strconv.Atoi(url[strings.LastIndex(url, ":")+1:]))
	answer := must(http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port+2)))
	defer answer.Body.Close()
	found := regexp.MustCompile(`items_total\{outcome="executed".* (\d+)`).FindSubmatch(must(io.ReadAll(answer.Body)))
	return must(strconv.ParseInt(string(found[1]), 10, 64))
}

// checkCases needs a new prefix for each run, because a process does not repeat its warnings about a stream.
func checkCases(t *testing.T, store *reckon.Client, prefix string) {
	var shared struct {
		Warnings map[string]*regexp.Regexp
		Cases    []struct {
			Name  string
			Steps []string
		}
	}
	if err := json.Unmarshal(must(os.ReadFile("../../service-cases.json")), &shared); err != nil || len(shared.Cases) == 0 {
		t.Fatal("no cases: ", err)
	}
	var logged bytes.Buffer
	log.SetOutput(&logged)

	for index, c := range shared.Cases {
		t.Run(c.Name, func(t *testing.T) {
			r := run{T: t, store: store, name: fmt.Sprint(prefix, index), accepts: new(false), checkpoint: new(""), keyIDs: map[string]bool{}}
			r.times = map[string]time.Time{"past": time.Date(1960, 1, 1, 0, 0, 0, 0, time.UTC), "future": time.Unix(1<<60, 0)}
			for _, step := range c.Steps {
				given, expected, _ := strings.Cut(step, ">")
				words := strings.Fields(given)
				logged.Reset()
				result, err := r.apply(words[0], words[1:])
				if refusal, ok := errors.AsType[*reckon.Error](err); ok {
					result = refusal.Reason
				} else if err != nil {
					t.Fatal(step, err)
				}
				actual := strings.TrimSpace(fmt.Sprint(result) + nameWarnings(logged.String(), shared.Warnings))
				pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(expected)), `\*`, ".*")
				if !must(regexp.MatchString("(?s)^"+pattern+"$", actual)) {
					t.Fatalf("%s, but got: %s", step, actual)
				}
			}
		})
	}
}

func nameWarnings(logged string, known map[string]*regexp.Regexp) string {
	var names []string
	for line := range strings.Lines(logged) {
		for name, pattern := range known {
			if pattern.MatchString(line) {
				line = name
			}
		}
		names = append(names, " !"+line)
	}
	return strings.Join(slices.Compact(names), "")
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func find[T any](known map[string]T, word string) T {
	value, isKnown := known[word]
	if !isKnown {
		panic(word + " is unknown")
	}
	return value
}
