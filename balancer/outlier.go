package balancer

const (
	// A node is a latency outlier if it responds more than outlierFactor times slower than
	// the fastest node and slower than minOutlierMicros. The minimum keeps a busy node at
	// 2 ms in use beside an idle node at 0.1 ms.
	outlierFactor    = 10
	minOutlierMicros = 5000
	// exploreIntervalNanos is the least time between two operations on an outlier.
	exploreIntervalNanos = 1e9
)

// checkOutlier reports whether candidate i is a latency outlier. If so, it also returns the
// fastest available candidate and the response time above which a candidate is an outlier.
// i must be available or None.
func (v *View) checkOutlier(i int, r *Request) (fastest int, limitMicros float64, outlier bool) {
	if i == None {
		return None, 0, false
	}
	micros := v.candidates[i].Load.responseMicros(r.NowNanos)
	if micros <= minOutlierMicros {
		return None, 0, false
	}
	fastest, lowest := None, 0.0
	for _, k := range v.pickable {
		if r.Excluded.Has(k) {
			continue
		}
		if m := v.candidates[k].Load.responseMicros(r.NowNanos); fastest == None || m < lowest {
			fastest, lowest = k, m
		}
	}
	limitMicros = max(outlierFactor*lowest, minOutlierMicros)
	return fastest, limitMicros, micros > limitMicros
}

// tryExplore claims the one operation a second that outlier i may get, and reports
// whether it succeeded.
func (v *View) tryExplore(i int, r *Request) bool {
	l := v.candidates[i].Load
	last := l.lastExplored.Load()
	due := last == 0 || r.NowNanos-(last-1) >= exploreIntervalNanos
	return due && l.lastExplored.CompareAndSwap(last, r.NowNanos+1)
}

// acceptOrExcludeOutliers reports whether the choice of i is final. It is not if i is an
// outlier that was explored within the last second. All outliers are then added to
// r.Excluded, and the caller must choose again.
func (v *View) acceptOrExcludeOutliers(i int, r *Request) bool {
	_, limit, outlier := v.checkOutlier(i, r)
	if !outlier || v.candidates[i].keepsKey(r) {
		return true
	}
	explored := v.tryExplore(i, r)
	if explored {
		r.Trace.setRule(RuleExplore)
		return true
	}
	for _, k := range v.pickable {
		if c := &v.candidates[k]; c.Load.responseMicros(r.NowNanos) > limit && !c.keepsKey(r) {
			r.Excluded.add(k)
		}
	}
	return false
}

// keepsKey reports whether r has a key for which the latency of c doesn't count.
func (c *Candidate) keepsKey(r *Request) bool {
	return r.Keyed && c.Distant && !c.Load.Penalised(r.NowNanos)
}
