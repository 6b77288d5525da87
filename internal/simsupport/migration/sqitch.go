package migration

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"gopkg.in/ini.v1"
)

// sqitchProject is where a Sqitch project keeps its plan and its deploy scripts.
type sqitchProject struct{ plan, deploy, extension string }

// sqitchRoot returns the project's folder, given that or its deploy folder.
func sqitchRoot(f *folder) string {
	if path.Base(f.dir) == "deploy" && f.has("../sqitch.plan") {
		return f.join("..")
	}
	return f.dir
}

var sqitchFile = fileSpec{name: "sqitch.conf", parse: iniFormat(ini.LoadOptions{UnescapeValueDoubleQuotes: true})}

// readSqitchConfig adds the settings of the core, the engine and its target without their sections.
func readSqitchConfig(f *folder) (settingList, error) {
	c, err := f.readConfig(sqitchRoot(f), sqitchFile)
	c = slices.Concat(c, c.below("core."), c.below("engine.pg."))
	return slices.Concat(c, c.below("target."+c.get("target")+".")), err
}

func findSqitch(f *folder) sqitchProject {
	root := sqitchRoot(f)
	setting := func(key, fallback string) string { return cmp.Or(sqitchConfig.settings(f).get(key), fallback) }
	top := setting("top_dir", ".")
	return sqitchProject{
		plan:      path.Join(root, setting("plan_file", path.Join(top, "sqitch.plan"))),
		deploy:    path.Join(root, setting("deploy_dir", path.Join(top, "deploy"))),
		extension: "." + setting("extension", "sql"),
	}
}

func isSqitch(f *folder) bool {
	_, err := sqitchConfig.load(f)
	return err != nil || f.exists(findSqitch(f).plan)
}

// listSqitch returns the deploy scripts in the order of the plan.
func listSqitch(f *folder) ([]string, error) {
	project := findSqitch(f)
	if _, err := sqitchConfig.load(f); err != nil || !f.exists(project.plan) {
		return nil, err
	}
	text, err := f.read(project.plan)
	if err != nil {
		return nil, err
	}
	var entries []string // changes, and tags with their @
	var lineOf []int
	for i, line := range slices.Collect(lines(text)) {
		fields := strings.Fields(strings.TrimLeft(line, " \t+"))
		if len(fields) > 0 && !strings.ContainsAny(fields[0][:1], "%#") {
			entries, lineOf = append(entries, fields[0]), append(lineOf, i+1)
		}
	}
	var names []string
	for i, change := range entries {
		switch change[0] {
		case '@':
			continue
		case '-':
			return nil, errorAt(project.plan, lineOf[i], "a plan that reverts a change isn't supported")
		}
		scripts := project.scripts(change, entries[i+1:])
		found := slices.IndexFunc(scripts, f.exists)
		if found < 0 {
			return nil, errorAt(project.plan, lineOf[i], "the change %s has no script %s", change, scripts[0])
		}
		names = append(names, scripts[found])
	}
	return names, nil
}

// scripts returns the names that a change's script may have. If a later entry reworks the change,
// the earlier script is named after a tag between the two, such as users@v1.sql.
func (p sqitchProject) scripts(change string, later []string) []string {
	var names []string
	for _, entry := range slices.Backward(later[:max(slices.Index(later, change), 0)]) {
		if entry[0] == '@' {
			names = append(names, path.Join(p.deploy, change+entry+p.extension))
		}
	}
	if len(names) == 0 {
		names = append(names, path.Join(p.deploy, change+p.extension))
	}
	return names
}

// hasDeployAndRevert recognises a project whose plan is missing, as after "go:embed */*.sql".
func hasDeployAndRevert(f *folder) bool {
	return len(f.plainFiles()) == 0 && f.isFolder(f.join("deploy")) && f.isFolder(f.join("revert"))
}

// listDeployFolder returns the deploy scripts in natural order.
func listDeployFolder(f *folder) ([]string, error) {
	deploy, err := f.folder(f.join("deploy"))
	if err != nil {
		return nil, err
	}
	return slices.SortedFunc(slices.Values(filter(deploy.tree(), sqlName)), compareNaturally), nil
}
