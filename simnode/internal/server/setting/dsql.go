package setting

// WithDSQL gives c the settings and values of Aurora DSQL and returns c. As with WithAurora, the node
// no longer announces its identity at the login.
func (c Catalogue) WithDSQL() Catalogue {
	for key, value := range map[string]string{
		"server_version": "16.15", "server_version_num": "160015",
		KeyDefaultIsolation: RepeatableRead, KeyTxIsolation: RepeatableRead,
	} {
		c.setBoot(key, value)
	}
	c.add(Definition{"dsql.enable_batched_nestloop", "on", false, checkBool, noEffect})
	c.hideIdentity()
	return c
}
