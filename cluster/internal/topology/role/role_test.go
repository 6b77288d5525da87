package role

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func writer(system string, timeline uint32) SelfReport {
	return SelfReport{Role: Writer, System: system, Timeline: timeline}
}

func standby(system string) SelfReport {
	return SelfReport{Role: ReadOnly, Reason: ReasonRecovery, System: system}
}

func TestAssign(t *testing.T) {
	for name, c := range map[string]struct {
		selfReports []SelfReport
		want        []Role
		by          []int // of the superseded ones, in order
	}{
		"nobody":                      {nil, []Role{}, nil},
		"nobody has answered":         {[]SelfReport{{}, {}}, []Role{Unknown, Unknown}, nil},
		"a primary and its standbys":  {[]SelfReport{writer("a", 1), standby("a"), standby("a")}, []Role{Writer, ReadOnly, ReadOnly}, nil},
		"two standbys, nobody writes": {[]SelfReport{standby("a"), standby("a")}, []Role{ReadOnly, ReadOnly}, nil},
		"an old primary":              {[]SelfReport{writer("a", 1), writer("a", 2)}, []Role{Superseded, Writer}, []int{1}},
		"in the other order":          {[]SelfReport{writer("a", 7), writer("a", 3)}, []Role{Writer, Superseded}, []int{0}},
		"two old primaries":           {[]SelfReport{writer("a", 1), writer("a", 3), writer("a", 2)}, []Role{Superseded, Writer, Superseded}, []int{1, 1}},
		"equal timelines":             {[]SelfReport{writer("a", 2), writer("a", 2)}, []Role{Writer, Writer}, nil},
		"equal ones above an old one": {[]SelfReport{writer("a", 2), writer("a", 2), writer("a", 1)}, []Role{Writer, Writer, Superseded}, []int{0}},
		"other systems":               {[]SelfReport{writer("a", 1), writer("b", 2)}, []Role{Writer, Writer}, nil},
		"no systems":                  {[]SelfReport{writer("", 1), writer("", 2)}, []Role{Writer, Writer}, nil},
		"an unknown timeline":         {[]SelfReport{writer("a", 0), writer("a", 2)}, []Role{Writer, Writer}, nil},
		"a standby on a later timeline": {
			[]SelfReport{{Role: ReadOnly, Reason: ReasonRecovery, System: "a", Timeline: 5}, writer("a", 2)},
			[]Role{ReadOnly, Superseded},
			[]int{0},
		},
		"copies that have become a mesh": {
			[]SelfReport{{Role: Writer, System: "a", Timeline: 1, UpstreamSlots: "b,c"}, {Role: Writer, System: "a", Timeline: 2, UpstreamSlots: "a,c"}},
			[]Role{Writer, Writer},
			nil,
		},
		"a subscriber whose standby was promoted": {
			[]SelfReport{{Role: Writer, System: "a", Timeline: 1, UpstreamSlots: "b"}, {Role: Writer, System: "a", Timeline: 2, UpstreamSlots: "b,c"}},
			[]Role{Superseded, Writer},
			[]int{1},
		},
		"a read-only node that refuses": {
			[]SelfReport{{Role: ReadOnly, Reason: ReasonRefused, System: "a"}, writer("a", 1)}, []Role{ReadOnly, Writer}, nil,
		},
	} {
		roles, by := []Role{}, []int(nil)
		for i := range c.selfReports {
			v := Assign(c.selfReports, i)
			roles = append(roles, v.Role)
			if v.Role != Superseded {
				require.Equal(t, Assignment{Role: v.Role, Reason: c.selfReports[i].Reason}, v, name)
				continue
			}
			by = append(by, v.Successor)
			require.Equal(t, ReasonTimeline, v.Reason, name)
			require.Equal(t, []uint32{c.selfReports[i].Timeline, c.selfReports[v.Successor].Timeline}, []uint32{v.Timeline, v.NewTimeline}, name)
			require.Less(t, v.Timeline, v.NewTimeline, name)
		}
		require.Equal(t, c.want, roles, name)
		require.Equal(t, c.by, by, name)
	}
}

func TestIsRivalOf(t *testing.T) {
	selfReports := []SelfReport{writer("a", 1), standby("a"), writer("b", 1), writer("a", 2), writer("", 1), writer("", 1)}
	got := make([]int, 0, len(selfReports))
	for i := range selfReports {
		others := slices.Clone(selfReports)
		others[i] = SelfReport{}
		got = append(got, slices.IndexFunc(others, selfReports[i].IsRivalOf))
	}
	require.Equal(t, []int{3, -1, -1, 0, -1, -1}, got)
}

func TestParseSelfReport(t *testing.T) {
	for answer, want := range map[string]SelfReport{
		AnswerWriter:         {Role: Writer},
		AnswerClientReadOnly: {Role: Writer, ClientReadOnly: true},
		AnswerReadOnly:       {Role: ReadOnly, Reason: ReasonDefault},
		AnswerStandby:        {Role: ReadOnly, Reason: ReasonRecovery},
		AnswerMinority:       {Role: ReadOnly, Reason: ReasonMinority},
	} {
		got, ok := ParseSelfReport(answer)
		require.True(t, ok, answer)
		require.Equal(t, want, got, answer)
	}
	for _, answer := range []string{"", "t", "Writer", "read only"} {
		_, ok := ParseSelfReport(answer)
		require.False(t, ok, answer)
	}
}

func TestNames(t *testing.T) {
	for r := Unknown; r <= Superseded; r++ {
		require.NotEmpty(t, r.String())
	}
	require.Equal(t, "Unknown", Role(99).String())
	for r := ReasonRecovery; r <= ReasonUnchecked; r++ {
		require.NotEmpty(t, r.String())
	}
	require.Empty(t, Reason(99).String()+ReasonNone.String())
}

func TestSelfReportFromLogin(t *testing.T) {
	for _, c := range []struct {
		standby, readOnly string
		want              bool
	}{{"off", "off", true}, {"on", "off", false}, {"off", "on", false}, {"", "", false}, {"off", "", false}} {
		_, known := SelfReportFromLogin(func(name string) string {
			return map[string]string{"in_hot_standby": c.standby, "default_transaction_read_only": c.readOnly}[name]
		})
		require.Equal(t, c.want, known, "%+v", c)
	}
}
