//go:build !linux

package child

import (
	"context"
	"syscall"
)

// Adopt does nothing: only Linux lets a process inherit its descendants.
func Adopt() {}

func dieWithParent(a *syscall.SysProcAttr) *syscall.SysProcAttr { return a }
func killOrphans(map[int]string, int, int)                      {}
func reapOrphans(context.Context, int)                          {}
