package reckon

import (
	"slices"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Query matches an event that matches at least one item. An item matches an event with one of its types and all of
// its tags:
//
//	reckon.Query{{Types: []string{"CouponUsed"}, Tags: []string{"coupon:SUMMER"}}}
type Query []*reckonv1.QueryItem

// Filter matches an event that matches all fields that are not empty.
type Filter struct {
	// The event has one of Types, and all of Tags.
	Types, Tags  []string
	Query        Query
	StreamPrefix string
	// Expression is in CEL, such as "event.data.total > 100".
	Expression string
	// Terms offers the rest of the protocol: patterns, partitions and negation.
	Terms []*reckonv1.FilterTerm
}

// Start is where a read begins, inclusive. The zero value is the first event, or the last one for a backward read.
type Start struct{ message *reckonv1.ReadFrom }

// End makes a follower begin after the last stored event.
var End = Start{&reckonv1.ReadFrom{Kind: &reckonv1.ReadFrom_End{End: true}}}

// At begins at a version for one stream, and otherwise at a position.
func At(number uint64) Start {
	return Start{&reckonv1.ReadFrom{Kind: &reckonv1.ReadFrom_At{At: number}}}
}

// AtTime begins with the events that were stored at this time.
func AtTime(at time.Time) Start {
	return Start{&reckonv1.ReadFrom{Kind: &reckonv1.ReadFrom_TimeUs{TimeUs: encodeStoredTime(at)}}}
}

func (q Query) message() *reckonv1.Query { return &reckonv1.Query{Items: q} }

func (f Filter) message() *reckonv1.Filter {
	type term = reckonv1.FilterTerm
	terms := slices.Clone(f.Terms)
	if len(f.Types) > 0 {
		terms = append(terms, &term{Kind: &reckonv1.FilterTerm_Types{Types: &reckonv1.EventTypes{Types: f.Types}}})
	}
	if len(f.Tags) > 0 {
		terms = append(terms, &term{Kind: &reckonv1.FilterTerm_Tags{Tags: &reckonv1.Tags{Tags: f.Tags, All: true}}})
	}
	if len(f.Query) > 0 {
		terms = append(terms, &term{Kind: &reckonv1.FilterTerm_Query{Query: f.Query.message()}})
	}
	if f.StreamPrefix != "" {
		terms = append(terms, &term{Kind: &reckonv1.FilterTerm_StreamPrefix{StreamPrefix: f.StreamPrefix}})
	}
	if f.Expression != "" {
		terms = append(terms, &term{Kind: &reckonv1.FilterTerm_Expression{Expression: f.Expression}})
	}
	if len(terms) == 0 {
		return nil
	}
	return &reckonv1.Filter{Terms: terms}
}
