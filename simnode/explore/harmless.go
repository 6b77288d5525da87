package explore

import (
	"net/url"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// addHarmless lists the differences of a run that the exemptions have accepted. It makes no run.
func (x *examiner) addHarmless(s suspect) {
	for _, e := range s.Exempted {
		// Describing a difference is slow with many secrets, and most runs repeat one.
		if indexOfHarmless(x.report.Harmless, report.Harmless{Rule: e.Exemption.Name, Subject: explain.Short(e.Subject)}) >= 0 {
			continue
		}
		h := explain.Harmless(s.run, e, x.reference.ranges, x.cfg.Replay != "")
		if indexOfHarmless(x.report.Harmless, h) < 0 { // its subject may have had a secret
			if e.Route != "" {
				h.Routes = []string{e.Route}
			}
			h.Token = x.cfg.completeToken(h.Token)
			x.executor.observer.noteHarmless(&h)
			h.Replay = x.cfg.ReplayLine(h.Token)
			x.report.Harmless = append(x.report.Harmless, h)
		}
	}
}

// indexOfHarmless finds the difference with the rule and the subject of h, apart from literals.
func indexOfHarmless(list []report.Harmless, h report.Harmless) int {
	return slices.IndexFunc(list, func(other report.Harmless) bool {
		return other.Rule == h.Rule && record.ReadText(other.Subject).Shape == record.ReadText(h.Subject).Shape
	})
}

// collectHarmless adds the differences that the trials have accepted to a report.
func collectHarmless(r *report.Report, trials []*trial) {
	for _, t := range trials {
		for _, h := range t.harmless {
			i := indexOfHarmless(r.Harmless, h)
			if i < 0 {
				i, r.Harmless = len(r.Harmless), append(r.Harmless, h)
			}
			r.Harmless[i].Routes = appendNew(r.Harmless[i].Routes, h.Routes...)
		}
	}
}

// noteHarmless names the trial's requests in a difference, unless that has its route.
func (t *trial) noteHarmless(h *report.Harmless) {
	h.Token = experiment.Token(t.Kind, t.requests, h.Token)
	if h.Routes == nil {
		h.Routes = t.routes()
	}
	for i, route := range h.Routes {
		h.Routes[i] = t.recording.hide(route)
	}
}

// recorded returns what the exemptions need to know of the recording.
func (t *trial) recorded() oracle.Recording {
	known := oracle.Recording{ClientsRetry: t.clientsRetry, Refreshed: t.recording.lastUse, Logs: t.reported.set.Logs, Senders: func(shape uint32) []string {
		return experiment.Senders(t.recording.requests, shape)
	}}
	for _, r := range t.requests {
		_, query, _ := strings.Cut(r.Request.Target, "?")
		input := query + " " + string(r.Request.Body)
		unescaped, _ := url.QueryUnescape(input) // "" unless it is a form
		known.Input += " " + input + " " + unescaped
		known.Cookies = append(known.Cookies, (&traffic.Request{Header: map[string][]string{"Cookie": r.Request.Header["Cookie"]}}).Secrets()...)
	}
	return known
}

// ignores reports whether another trial judges a run: one of Again in which nothing was sent again is one of Alone.
func (t *trial) ignores(run *record.Run, v oracle.Verdict) bool {
	return t.Kind == experiment.Again && !run.Copies[0].ResultIgnored && !isSelfEvident(v.Kind)
}
