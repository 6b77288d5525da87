package migration

import (
	"cmp"
	"fmt"
	"go/build/constraint"
	"path"
	"slices"
	"strings"
)

var (
	// springVariable matches a variable's name (group 1) and its default with the colon (group 2).
	springVariable = re(`\$\{([\w.-]+)(:(?:[^{}]|\{[^{}]*\})*)?\}`)
	// mavenVariable matches what Maven replaces during a build. Until then the file may not be valid YAML.
	mavenVariable = re(`@([\w.-]+)@`)
	// springMentions matches the files of an application that may concern its migrations.
	springMentions = re(`flyway|liquibase|datasource|profile|import|currentSchema`)
	// localImport matches the import of a file (group 2), which may be optional (group 1).
	localImport = re(`^(optional:)?(?:classpath:|file:)?([^:\[$]+)(?:\[.*\])?$`)
	profileName = re(`[^\s|&!()]+`)
)

// readSpring returns the settings of the application.properties and application.yml in a folder and in
// its subfolder config, with those of the profiles that these files activate.
func readSpring(s *files, dir string) (settingList, error) {
	documents, err := springDocuments(s, dir, "application")
	if err != nil {
		return nil, err
	}
	base, err := activeSettings(documents, nil)
	if err != nil {
		return nil, err
	}
	active, err := activeProfiles(base)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	for _, profile := range active {
		more, err := springDocuments(s, dir, "application-"+profile)
		if err != nil {
			return nil, err
		}
		documents = append(documents, more...)
	}
	all, err := activeSettings(documents, active)
	return all, cmp.Or(err, checkSpringImports(s, dir, all))
}

func springDocuments(s *files, dir, base string) (all []settingList, err error) {
	parseFiltered := func(text string) ([]any, error) { return parseYAML(mavenVariable.ReplaceAllString(text, "$${$1}")) }
	for _, name := range []string{base, "config/" + base} {
		for _, file := range []fileSpec{
			{name: name + ".yaml", parse: parseFiltered},
			{name: name + ".yml", parse: parseFiltered},
			{name: name + ".properties", parse: parseProperties},
		} {
			// Any file may define a variable, but a mistake counts only in one that concerns the migrations.
			documents, err := s.readDocuments(dir, file)
			if err != nil && springMentions.MatchString(s.optional(path.Join(dir, file.name))) {
				return nil, err
			}
			all = append(all, documents...)
		}
	}
	return all, nil
}

// activeProfiles returns the profiles that the settings activate, each before the members of its group.
func activeProfiles(base settingList) (active []string, err error) {
	pending := splitList(base.get("spring.profiles.include") + "," + base.get("spring.profiles.active"))
	if len(pending) == 0 {
		pending = splitList(cmp.Or(base.get("spring.profiles.default"), "default"))
	}
	for len(pending) > 0 {
		profile := pending[0]
		if pending = pending[1:]; slices.Contains(active, profile) {
			continue
		}
		if len(active) == maxSpringProfiles {
			return nil, fmt.Errorf("more than %d of Spring's profiles are active", maxSpringProfiles)
		}
		active = append(active, profile)
		pending = append(splitList(base.get("spring.profiles.group."+profile)), pending...)
	}
	return active, nil
}

// activeSettings joins the documents that belong to no profile or to an active one, and resolves their variables.
func activeSettings(documents []settingList, active []string) (all settingList, err error) {
	for _, document := range documents {
		condition := document.find("spring.config.activate.on-profile")
		if condition.file == "" {
			condition = document.find("spring.profiles")
		}
		resolved := settingList{condition}
		if err := resolveSpringVariables(resolved); err != nil {
			return nil, err
		}
		if applies, err := matchesProfiles(resolved[0].value(), active); err != nil {
			return nil, fmt.Errorf("%s: Spring's setting %s isn't a valid expression", condition.file, condition.key)
		} else if applies {
			all = append(all, document...)
		}
	}
	return all, resolveSpringVariables(all)
}

// matchesProfiles evaluates a list of expressions such as "(dev | test) & !ci". An empty list matches.
// Go's build constraints have the same grammar, but for the names and the doubled operators.
func matchesProfiles(list string, active []string) (bool, error) {
	line := strings.Join(splitList(list), "|")
	if line == "" {
		return true, nil
	}
	line = profileName.ReplaceAllStringFunc(line, func(name string) string { return fmt.Sprint(slices.Contains(active, name)) })
	expression, err := constraint.Parse("//go:build " + strings.NewReplacer("|", "||", "&", "&&").Replace(line))
	return err == nil && expression.Eval(func(tag string) bool { return tag == "true" }), err
}

// resolveSpringVariables replaces each variable by the setting of that name, or else by its default.
// It leaves a variable that has neither, or that refers to itself.
func resolveSpringVariables(all settingList) error {
	values := map[string]string{}
	for _, s := range all {
		values[s.id] = mavenVariable.ReplaceAllString(s.value(), "$${$1}")
		values[s.key] = values[s.id]
	}
	generated := 0
	resolve := func(variable string) string {
		match := springVariable.FindStringSubmatch(variable)
		value, isSet := values[match[1]]
		if !isSet && match[1] == strings.ToLower(match[1]) { // only such a name finds other spellings
			value, isSet = values[normalize(match[1])]
		}
		if !isSet {
			if match[2] == "" {
				return variable
			}
			value = match[2][len(":"):]
		}
		if generated += len(value); generated > maxConfigBytes {
			return variable
		}
		return value
	}
	for i, s := range all {
		all[i].values = nil // the documents keep their own
		for _, value := range s.values {
			value = mavenVariable.ReplaceAllString(value, "$${$1}")
			for range maxVariableDepth {
				value = springVariable.ReplaceAllStringFunc(value, resolve)
			}
			all[i].values = append(all[i].values, value)
		}
		if generated > maxConfigBytes {
			return fmt.Errorf("%s: the variables expand to more than %d MB", s.file, maxConfigBytes>>20)
		}
	}
	return nil
}

// checkSpringImports refuses the import of a local file that may concern the migrations.
func checkSpringImports(s *files, dir string, all settingList) error {
	project, _, _ := strings.Cut(dir+"/", "src/main/")
	for _, setting := range all {
		if setting.id != "spring.config.import" {
			continue
		}
		for _, location := range splitList(setting.value()) {
			match := localImport.FindStringSubmatch(location)
			if match == nil {
				continue
			}
			var text strings.Builder
			for _, base := range []string{path.Dir(setting.file), dir, project} {
				text.WriteString(s.optional(path.Join(base, match[2])))
			}
			if springMentions.MatchString(text.String()) || text.String() == "" && match[1] == "" {
				return fmt.Errorf("%s: Spring's setting %s isn't supported for %s", setting.file, setting.key, match[2])
			}
		}
	}
	return nil
}

// splitList returns the elements of a list with commas, without the empty ones.
func splitList(list string) (elements []string) {
	for element := range strings.SplitSeq(list, ",") {
		if element = strings.TrimSpace(element); element != "" {
			elements = append(elements, element)
		}
	}
	return elements
}
