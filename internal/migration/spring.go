package migration

import (
	"cmp"
	"slices"
	"strings"
)

var (
	// springDefault matches a variable of Spring that has a default (group 1).
	springDefault = re(`\$\{[\w.-]+:([^${}]*)\}`)
	// mavenVariable matches what Maven replaces during a build. Until then the file may not be valid YAML.
	mavenVariable = re(`@([\w.-]+)@`)
	// springMentions matches the files of an application that may concern its migrations.
	springMentions = re(`flyway|liquibase|datasource|profiles`)
)

// readSpring returns the settings of the application.properties and application.yml in a folder,
// with those of the profiles that these files activate.
func readSpring(s *files, dir string) (config, error) {
	documents, err := springDocuments(s, dir, "application")
	if err != nil {
		return nil, err
	}
	base := activeDocuments(documents, nil)
	active := splitList(cmp.Or(base.get("spring.profiles.active"), "default") + "," + base.get("spring.profiles.include"))
	for _, profile := range active {
		more, err := springDocuments(s, dir, "application-"+profile)
		if err != nil {
			return nil, err
		}
		documents = append(documents, more...)
	}
	return activeDocuments(documents, active), nil
}

func springDocuments(s *files, dir, base string) (all []config, err error) {
	parseFiltered := func(text string) ([]any, error) { return parseYAML(mavenVariable.ReplaceAllString(text, "$${$1}")) }
	for _, file := range []configFile{
		{base + ".yaml", parseFiltered, springMentions},
		{base + ".yml", parseFiltered, springMentions},
		{base + ".properties", parseProperties, springMentions},
	} {
		documents, err := s.readDocuments(dir, file)
		if err != nil {
			return nil, err
		}
		all = append(all, documents...)
	}
	for _, setting := range slices.Concat(all...) {
		for i, value := range setting.values {
			setting.values[i] = springDefault.ReplaceAllString(mavenVariable.ReplaceAllString(value, "$${$1}"), "$1")
		}
	}
	return all, nil
}

// activeDocuments joins the documents that belong to no profile, or to an active one.
func activeDocuments(documents []config, active []string) (all config) {
	for _, document := range documents {
		profiles := splitList(cmp.Or(document.get("spring.config.activate.on-profile"), document.get("spring.profiles")))
		if len(profiles) == 0 || slices.ContainsFunc(profiles, func(profile string) bool {
			name, negated := strings.CutPrefix(profile, "!")
			return slices.Contains(active, name) != negated
		}) {
			all = append(all, document...)
		}
	}
	return all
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
