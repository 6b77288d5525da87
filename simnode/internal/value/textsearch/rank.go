package textsearch

import "math"

// DefaultWeights are those of D, C, B and A.
var DefaultWeights = [4]float32{0.1, 0.2, 0.4, 1}

// How a rank is made smaller for a long document: the bits of ts_rank's last argument.
const (
	byLogLength = 1 << iota
	byLength
	_
	byWords
	byLogWords
	bySelf
)

// words gives the different words of a query.
func (n *Node) words(out []*Node) []*Node {
	if n == nil {
		return out
	}
	if n.Op == Word {
		for _, w := range out {
			if w.Word == n.Word {
				return out
			}
		}
		return append(out, n)
	}
	return n.Right.words(n.Left.words(out))
}

// Rank is ts_rank: how much and how close together the words of a query stand.
func (v *Vector) Rank(q *Query, weights [4]float32, method int) float32 {
	if len(v.Lexemes) == 0 || q.Root == nil {
		return 0
	}
	words := q.Root.words(nil)
	var rank float32
	if (q.Root.Op == And || q.Root.Op == Phrase) && len(words) > 1 {
		rank = v.rankTogether(words, weights)
	} else {
		rank = v.rankEach(words, weights)
	}
	if rank < 0 {
		rank = 1e-20
	}
	length := 0
	for _, l := range v.Lexemes {
		length += max(len(l.Positions), 1)
	}
	if method&byLogLength != 0 {
		rank = float32(float64(rank) / (math.Log(float64(length+1)) / math.Ln2))
	}
	if method&byLength != 0 {
		rank /= float32(length)
	}
	if method&byWords != 0 {
		rank /= float32(len(v.Lexemes))
	}
	if method&byLogWords != 0 {
		rank = float32(float64(rank) / (math.Log(float64(len(v.Lexemes)+1)) / math.Ln2))
	}
	if method&bySelf != 0 {
		rank /= rank + 1
	}
	return rank
}

// rankEach adds up what each word is worth: its greatest weight in full, the others less
// the later they come.
func (v *Vector) rankEach(words []*Node, weights [4]float32) float32 {
	var rank float32
	for _, w := range words {
		for _, l := range v.find(w.Word, w.Prefix) {
			positions := l.Positions
			if positions == nil {
				positions = []Position{{}}
			}
			var sum float32
			most, at := float32(-1), 0
			for j, p := range positions {
				weight := weights[p.Weight]
				sum += weight / float32((j+1)*(j+1))
				if weight > most {
					most, at = weight, j
				}
			}
			// The sum of all 1/n² is 1.64493406685.
			rank = float32(float64(rank) + float64(most+sum-most/float32((at+1)*(at+1)))/1.64493406685)
		}
	}
	return rank / float32(len(words))
}

// placed are the positions of a word. A lexeme without any stands far behind.
type placed struct {
	at   []Position
	none bool
}

// rankTogether looks at each pair of words: the closer the better.
func (v *Vector) rankTogether(words []*Node, weights [4]float32) float32 {
	rank := float32(-1)
	seen := make([]placed, len(words))
	for i, w := range words {
		for _, l := range v.find(w.Word, w.Prefix) {
			seen[i] = placed{l.Positions, l.Positions == nil}
			if seen[i].none {
				seen[i].at = []Position{{At: maxPosition - 1}}
			}
			for k := range i {
				rank = addPairs(rank, seen[i], seen[k], weights)
			}
		}
	}
	return rank
}

// addPairs adds what the positions of two words are worth to a rank; -1 is none yet.
func addPairs(rank float32, x, y placed, weights [4]float32) float32 {
	for _, a := range x.at {
		for _, b := range y.at {
			distance := max(int(a.At)-int(b.At), int(b.At)-int(a.At))
			if distance == 0 {
				if !x.none && !y.none {
					continue
				}
				distance = maxPosition
			}
			pair := float32(math.Sqrt(float64(weights[a.Weight] * weights[b.Weight] * closeness(distance))))
			if rank < 0 {
				rank = pair
			} else {
				rank = float32(1 - (1-float64(rank))*(1-float64(pair)))
			}
		}
	}
	return rank
}

func closeness(distance int) float32 {
	if distance > 100 {
		return 1e-30
	}
	return float32(1 / (1.005 + 0.05*math.Exp(float64(float32(distance))/1.5-2)))
}
