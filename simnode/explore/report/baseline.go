package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Parse reads the JSON of a Report that is to be a baseline. The text is in UTF-8, with or without a byte order mark,
// or in UTF-16 with one, as Windows PowerShell writes it.
func Parse(text []byte) (*Report, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil || bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("it isn't text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8")
	}
	var r struct {
		Report
		Error string
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("it isn't the JSON of a report: %w", err)
	}
	if r.Version != Version {
		return nil, fmt.Errorf("it has version %d, and a report has version %d", r.Version, Version)
	}
	if r.End == Interrupted || r.End == "" && r.Error != "" {
		return nil, errors.New("its search was interrupted, or had no verdict")
	}
	if slices.ContainsFunc(slices.Concat(r.Findings, r.Accepted, r.Advisory), func(f *Finding) bool { return f == nil || f.ID == "" }) {
		return nil, errors.New("a finding has no id")
	}
	return &r.Report, nil
}

// KeyOrderID stands for Report.KeyOrder among the IDs of a baseline. It accepts nothing.
const KeyOrderID = "v4 rows in the order of their keys"

// ServerVersionID is the format of the ID that stands for Report.ServerVersion in a baseline. It accepts nothing.
const ServerVersionID = "v10 on PostgreSQL %d"

// ServerVersionOfPlainIDs is the version of PostgreSQL for IDs from [RulesVersion] 10 on, unless one of them
// is a [ServerVersionID].
const ServerVersionOfPlainIDs = 18

// IDs returns the IDs of all findings and effects, accepted or not. A report without a finding gives an ID
// that accepts nothing and only tells its age, if it has KeyOrder or an earlier RulesVersion. KeyOrder and
// ServerVersion may add such an ID too.
func (r *Report) IDs() (ids []string) {
	for _, e := range r.Effects() {
		ids = append(append(ids, e.ID), e.OtherIDs...)
	}
	needsVersion := r.KeyOrder || r.RulesVersion < RulesVersion()
	if ids == nil && len(r.Routes) > 0 && needsVersion {
		ids = []string{fmt.Sprintf("v%d no finding", max(r.RulesVersion, r.BaselineVersion, r.IDVersion, 2))}
	}
	if r.KeyOrder {
		ids = append(ids, KeyOrderID)
	}
	if r.ServerVersion != 0 && r.ServerVersion != ServerVersionOfPlainIDs && len(r.Routes) > 0 {
		ids = append(ids, fmt.Sprintf(ServerVersionID, r.ServerVersion))
	}
	return ids
}

// HasOlderIDs reports whether version 1 or 2 has explored the report's routes.
func (r *Report) HasOlderIDs() bool { return len(r.Routes) > 0 && r.IDVersion < IDVersion }

// Effects returns the effects of all findings, accepted or not. A finding whose ID is none of its effects'
// adds an effect that has only that ID.
func (r *Report) Effects() (effects []Effect) {
	for _, f := range slices.Concat(r.Findings, r.Accepted, r.Advisory) {
		if !slices.ContainsFunc(f.Effects, func(e Effect) bool { return e.ID == f.ID }) {
			effects = append(effects, Effect{ID: f.ID})
		}
		effects = append(effects, f.Effects...)
	}
	return effects
}
