package dsn

const hedgeP95 = "p95"

// Hedges reports whether slow reads are sent to a second node.
func (s Settings) Hedges() bool { return s.Hedge == hedgeP95 }

// hedgeKeys holds the key of hedged reads.
func hedgeKeys() []Key {
	key := nameKey("hedge", []string{"off", hedgeP95}, "off",
		func(s *Settings) *string { return &s.Hedge })
	return []Key{key}
}
