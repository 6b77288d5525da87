package health

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestJudgeBehindUpload(t *testing.T) {
	for name, c := range map[string]struct {
		silence     time.Duration
		uploadBytes int64
		refuses     bool
		want        judgement
	}{
		"a small request changes nothing": {CutFloor, 12_000, false, judgedFrozen},
		"100 kB may be on their way":      {3 * time.Second, 100_000, false, judgedLate},
		"100 kB must have arrived":        {3200 * time.Millisecond, 100_000, false, judgedFrozen},
		"within the limit":                {29 * time.Second, math.MaxInt64, false, judgedLate},
		"at the limit":                    {30 * time.Second, math.MaxInt64, false, judgedFrozen},
		"a refusal has crossed the link":  {CutFloor, 4_000_000, true, judgedFrozen},
	} {
		o := silenceFacts{Nodes: 3, OthersServing: 2, OtherAnswered: true, Liveness: livenessLost, UploadBytes: c.uploadBytes, Refuses: c.refuses}
		assert.Equal(t, c.want, judgeSilence(c.silence, phiDetector{}, o), name)
	}
}

func TestSharesDelay(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		delay, shortest, silence time.Duration
		want                     bool
	}{
		"a quick peer":                     {ms, ms, 400 * ms, false},
		"a distant peer":                   {350 * ms, 300 * ms, 400 * ms, false},
		"its later probe waits too":        {140 * ms, 10 * ms, 400 * ms, true},
		"the silence outgrows a busy peer": {140 * ms, 10 * ms, 500 * ms, false},
	} {
		assert.Equal(t, c.want, sharesDelay(c.delay, c.shortest, c.silence), name)
	}
}
