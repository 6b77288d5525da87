package wire

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/auth"
)

// authenticate makes sure that the client is who it says, and that the role exists.
func (c *conn) authenticate(start *startup) error {
	if c.cfg.Gateway != nil {
		return c.authenticateAtGateway(start)
	}
	user := start.user
	if c.cfg.Auth.Method() == auth.MethodSCRAM {
		if err := c.scram(user); err != nil {
			return err
		}
	}
	if e := c.cfg.Auth.CheckRole(user); e != nil {
		return e
	}
	c.out.send(&pgproto3.AuthenticationOk{})
	return nil
}

// systemUser returns the value of SYSTEM_USER after authenticate, or "" for NULL.
func (c *conn) systemUser(start *startup) string {
	if c.cfg.Gateway != nil || c.cfg.Auth.Method() != auth.MethodSCRAM {
		return ""
	}
	return "scram-sha-256:" + start.user
}

func (c *conn) scram(user string) error {
	conversation, serr := c.cfg.Auth.Conversation(user)
	if serr != nil {
		return serr
	}
	c.out.send(&pgproto3.AuthenticationSASL{AuthMechanisms: []string{auth.Mechanism}})
	first, err := c.saslInitial()
	if err != nil {
		return err
	}
	reply, serr := conversation.Step(first)
	if serr != nil {
		return serr
	}
	c.out.send(&pgproto3.AuthenticationSASLContinue{Data: reply})
	final, err := c.authResponse("SASL")
	if err != nil {
		return err
	}
	reply, serr = conversation.Step(final)
	if serr != nil {
		return serr
	}
	if !conversation.Done() {
		return sqlerr.Fatal("28P01", "password authentication failed for user \"%s\"", user)
	}
	c.out.send(&pgproto3.AuthenticationSASLFinal{Data: reply})
	return nil
}

// saslInitial reads the mechanism that the client chose, and its first message.
func (c *conn) saslInitial() ([]byte, error) {
	data, err := c.authResponse("SASL")
	if err != nil {
		return nil, err
	}
	b := body{name: "SASLInitialResponse", rest: data}
	mechanism := b.cstring("mechanism")
	size := int32(b.uint32("length of the response"))
	if b.bad == "" && mechanism != auth.Mechanism {
		return nil, sqlerr.Fatal("08P01", "client selected an invalid SASL authentication mechanism").
			WithDetail("The only mechanism is %s.", auth.Mechanism)
	}
	response := b.take(int(size), "initial response")
	if err := b.err(); err != nil {
		return nil, fatal(err)
	}
	return response, nil
}

// authResponse sends the buffered request for authentication, and reads the response.
func (c *conn) authResponse(method string) ([]byte, error) {
	if err := c.out.flush(); err != nil {
		return nil, err
	}
	kind, data, err := c.in.message()
	if err != nil {
		return nil, err
	}
	if kind != 'p' {
		return nil, sqlerr.Fatal("08P01", "expected %s response, got %s message", method, messageName(kind))
	}
	return data, nil
}
