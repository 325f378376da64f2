// Package cases runs the client against service-cases.json, which explains the steps.
package cases

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckontest"
)

func TestClientPassesTheSharedCases(t *testing.T) {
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
	otel.SetTracerProvider(trace.NewTracerProvider())
	otel.SetTextMapPropagator(propagation.TraceContext{})
	tracing := grpc.WithStatsHandler(otelgrpc.NewClientHandler())
	store := must(reckon.Connect(reckontest.StartNode(t)+"?timeout=1m", tracing, reckon.WithEncoder(encode)))
	defer store.Close()
	var logged bytes.Buffer
	log.SetOutput(&logged)

	for index, c := range shared.Cases {
		t.Run(c.Name, func(t *testing.T) {
			r := run{T: t, store: store, name: fmt.Sprint("case-", index), checkpoint: new(""), keyIDs: map[string]bool{}}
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
