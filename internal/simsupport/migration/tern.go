package migration

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"

	"gopkg.in/ini.v1"
)

const ternSeparator = "---- create above / drop below ----"

var (
	ternINI = iniFormat(ini.LoadOptions{IgnoreInlineComment: true, IgnoreContinuation: true, PreserveSurroundedQuote: true})
	// ternBlock matches lines of tern.conf, which is a template too, that depend on a condition.
	ternBlock = re(`(?ms)^\s*\{\{-?\s*(if|with|range)\b.*\{\{-?\s*end\b`)
)

// parseTernConfig leaves out the conditional settings, so that a migration that needs one is refused.
func parseTernConfig(text string) ([]any, error) {
	return ternINI(ternBlock.ReplaceAllStringFunc(text, func(block string) string {
		return "\n" + strings.Join(slices.DeleteFunc(strings.Split(block, "\n"), func(line string) bool { return !strings.HasPrefix(line, "[") }), "\n") + "\n"
	}))
}

// expandTern evaluates the up part as a Go template. The SQL files in subfolders are shared
// templates, and the data comes from tern.conf. Functions beyond those of text/template are refused.
func expandTern(f *folder, name, text string) (string, error) {
	text, _, _ = strings.Cut(text, ternSeparator)
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	out := &templateOutput{used: &f.used}
	root := template.New(path.Base(name)).Option("missingkey=error").Funcs(out.functions())
	err := parseTern(f, root, text)
	if err == nil {
		for _, t := range root.Templates() {
			addSteps(t.Root)
		}
		err = root.Execute(out, ternConfig.settings(f).variables("data.", exactName))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return out.text.String(), nil
}

var ternTemplateCall = re(`\{\{-?\s*template\s+"([^"]+)"`)

// parseTern parses a template and the shared files that it includes.
func parseTern(f *folder, t *template.Template, text string) error {
	if strings.Count(text, "{{") > maxTemplateActions {
		return fmt.Errorf("the template %s has more than %d actions", t.Name(), maxTemplateActions)
	}
	if _, err := t.Parse(text); err != nil {
		return err
	}
	for _, call := range ternTemplateCall.FindAllStringSubmatch(text, -1) {
		if t.Lookup(call[1]) != nil {
			continue
		}
		for _, shared := range filter(f.tree(), sqlName) {
			body, err := f.read(shared)
			if shared != f.join(call[1]) && (path.Dir(shared) == f.dir || !strings.Contains(body, `define "`+call[1]+`"`)) {
				continue
			}
			if err != nil {
				return err
			}
			relative := strings.TrimPrefix(shared, f.dir+"/")
			if t.Lookup(relative) != nil {
				continue
			}
			f.included[shared] = true
			if err := parseTern(f, t.New(relative), body); err != nil {
				return err
			}
		}
	}
	return nil
}

// templateOutput collects what a template writes, and stops the template at the limits. A write
// without bytes is a step.
type templateOutput struct {
	text strings.Builder
	used *usage
}

func (o *templateOutput) Write(p []byte) (int, error) {
	if len(p) == 0 {
		o.used.templateSteps++
	}
	if o.used.templateSteps > maxTemplateSteps {
		return 0, fmt.Errorf("the templates take more than %d steps", maxTemplateSteps)
	}
	if err := o.used.generate(len(p)); err != nil {
		return 0, err
	}
	return o.text.Write(p)
}

// functions replaces the built-in functions that make text, which a variable can keep without a write.
func (o *templateOutput) functions() template.FuncMap {
	counted := func(text string) (string, error) { return text, o.used.generate(len(text)) }
	functions := template.FuncMap{"printf": func(format string, args ...any) (string, error) { return counted(fmt.Sprintf(format, args...)) }}
	for name, builtIn := range map[string]func(...any) string{
		"print": fmt.Sprint, "println": fmt.Sprintln, "html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	} {
		functions[name] = func(args ...any) (string, error) { return counted(builtIn(args...)) }
	}
	return functions
}

// addSteps puts an empty text at the beginning of each list and after each of its nodes, because
// text/template offers no other way to stop a loop that writes nothing.
func addSteps(list *parse.ListNode) {
	if list == nil {
		return
	}
	step := &parse.TextNode{NodeType: parse.NodeText}
	nodes := []parse.Node{step}
	for _, node := range list.Nodes {
		var branch parse.BranchNode
		switch node := node.(type) {
		case *parse.IfNode:
			branch = node.BranchNode
		case *parse.RangeNode:
			branch = node.BranchNode
		case *parse.WithNode:
			branch = node.BranchNode
		}
		addSteps(branch.List)
		addSteps(branch.ElseList)
		nodes = append(nodes, node, step)
	}
	list.Nodes = nodes
}
