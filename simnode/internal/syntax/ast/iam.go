package ast

// IAMGrant is Aurora DSQL's AWS IAM GRANT and AWS IAM REVOKE.
type IAMGrant struct {
	Role   string
	ARN    string
	Revoke bool
}

func (*IAMGrant) command() {}

// Tag implements Definition.
func (n *IAMGrant) Tag() string {
	if n.Revoke {
		return "AWS IAM REVOKE"
	}
	return "AWS IAM GRANT"
}
