package page

import "time"

// keptSamples is the length of the charts: a minute of a simulator's frames.
const keptSamples = 120

// sample is what the charts show of one frame. The server keeps the samples, so that the charts of a tab
// have no gap for the time in which it was hidden.
type sample struct {
	Time   time.Time    `json:"time"`
	Failed *float64     `json:"failed"`
	Nodes  []nodeSample `json:"nodes"`
}

type nodeSample struct {
	Name          string   `json:"name"`
	Rate          *float64 `json:"rate"`
	LatencyMillis *float64 `json:"latency_ms"`
}

// addSample sets f.Samples to the earlier samples and the frame's own, and drops the oldest beyond keptSamples.
func (f *frame) addSample(earlier []sample) {
	s := sample{Time: f.Time, Failed: f.FailedRate, Nodes: []nodeSample{}}
	for _, n := range f.Nodes {
		s.Nodes = append(s.Nodes, nodeSample{n.Name, n.Rate, n.LatencyMillis})
	}
	f.Samples = append(earlier[max(len(earlier)+1-keptSamples, 0):], s)
}
