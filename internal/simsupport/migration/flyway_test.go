package migration_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

const flywayFolder = "resources/db/migration/postgresql"

func readFlyway(configuration files) (*migration.Plan, error) {
	fsys := files{}
	for name, text := range (files{"V1__a.sql": "a", "V2__b.sql": "b", "R__r.sql": "r", "afterMigrate.sql": "z"}) {
		fsys[flywayFolder+"/"+name] = text
	}
	maps.Copy(fsys, configuration)
	return migration.Read(fsys.fs(), "", flywayFolder)
}

func TestFlywaySettingsAreFollowed(t *testing.T) {
	const conf, yml, all = "resources/db/flyway.conf", "resources/application.yml", "a b r z"
	const toml, properties = "resources/db/flyway.toml", "resources/application.properties"
	const dev = "resources/application-dev.yml"
	for _, test := range []struct {
		files         files
		want, prepare string
	}{
		{files{flywayFolder + "/V2__b.sql.conf": "shouldExecute=false"}, "a r z", "^$"},
		{files{flywayFolder + "/V1.5__c.SQL": "c", flywayFolder + "/R__r_2.Sql": "s", flywayFolder + "/beforeMigrate.SQL": "y"}, "y a c b r s z", "^$"},
		{files{flywayFolder + "/R__q.SQL": "p", flywayFolder + "/R__q_2.sql": "q"}, "a b p q r z", "^$"},
		{files{conf: "flyway.placeholders.key1=c\nflyway.placeholders.KEY2=d", flywayFolder + "/V2__b.sql": "${KEY1}${key2}_${FLYWAY:defaultschema}"}, "a cd_public r z", "^$"},
		{files{conf: "flyway.target=1.0"}, "a r z", "^$"},
		{files{conf: "flyway.target=1", flywayFolder + "/B2__all.sql": "no"}, "a r z", "^$"},
		{files{conf: "flyway.target=latest\nflyway.sqlMigrationPrefix=V\nflyway.url=${URL}"}, all, "^$"},
		{files{conf: "flyway.skipDefaultCallbacks=true"}, "a b r", "^$"},
		{files{conf: "flyway.initSql=set role x"}, all, "^set role x$"},
		{files{yml: "v: @project.version@\nspring:\n  flyway:\n    schemas:\n      - s\n      - t\n    target: 1\n"}, "a r z", `"s";.*"t";set search_path = "s"`},
		{files{yml: "spring.flyway:\n  default-schema: ${SCHEMA:s}\n---\nspring:\n  config.activate.on-profile: dev\n  flyway.target: 1"}, all, `search_path = "s"`},
		{files{conf: `flyway.initSql=set role "x"`}, all, `^set role "x"$`},
		{files{"resources/db/flyway.toml": "[environments.default]\nschemas = [\"s\"]"}, all, `search_path = "s"`},
		{files{yml: "not: [YAML"}, all, "^$"},
		{files{toml: "[flyway]\nschemas = [\n  's', # first\n  \"t\",\n]"}, all, `"s";.*"t";set search_path = "s"`},
		{files{toml: "flyway = { environment = 'e', schemas = ['no'] }\nenvironments.e.schemas = ['s']"}, all, `^create schema if not exists "s";set`},
		{files{toml: "flyway.schemas = ['no']", "resources/db/flyway.user.toml": "flyway.schemas = ['s']"}, all, `search_path = "s"`},
		{files{conf: "flyway.schemas: s"}, all, `search_path = "s"`},
		{files{conf: "flyway.schemas=s,\\\r\n  t"}, all, `"s";.*"t";set search_path = "s"`},
		{files{conf: "flyway.schemas=s\nflyway.createSchemas=false"}, all, `^set search_path = "s"`},
		{files{conf: "flyway.initSql=select 1 # 2"}, all, `^select 1 # 2$`},
		{files{conf: "flyway.url=jdbc:postgresql://${HOST}/db?ssl=true&currentSchema=App%2Cpublic"}, all, `^create schema if not exists "app";set search_path = "app", "public"$`},
		{files{yml: "spring.datasource.url: jdbc:postgresql:db?currentSchema=s"}, all, `search_path = "s"$`},
		{files{yml: "spring.datasource.hikari.schema: S"}, all, `search_path = "S"$`},
		{files{yml: "base: &b {schemas: s}\nspring.flyway: {<<: *b, init-sqls: ['select 1, 2', b]}"}, all, `^select 1, 2;b;.*search_path = "s"`},
		{files{yml: "spring.flyway.target: 1", properties: "spring.flyway.schemas[0]=s\nspring.flyway.schemas[1]=t"}, "a r z", `"s";.*"t";set`},
		{files{yml: "spring.profiles.active: dev\n---\nspring.config.activate.on-profile: dev\nspring.flyway.target: 1"}, "a r z", "^$"},
		{files{properties: "spring.profiles.active=dev", "resources/application-dev.yml": "spring.flyway.target: 1"}, "a r z", "^$"},
		{files{properties: "a=b\n#---\nspring.config.activate.on-profile=dev\nspring.flyway.target=1"}, all, "^$"},
		{files{yml: "base: &b {schemas: no}\nspring.flyway: {<<: *b, schemas: s}\nloop: &l [*l]"}, all, `^create schema if not exists "s";set`},
		{files{properties: "quarkus.flyway.schemas=s"}, all, `search_path = "s"`},
		{files{properties: "spring.flyway.locations=classpath:db/migration/{vendor},classpath:/more", "resources/more/V1.5__x.sql": "x"}, "a x b r z", "^$"},
		{files{properties: "spring.datasource.url=jdbc:postgresql:db?currentSchema=s\nspring.flyway.url=${spring.datasource.url}"}, all, `search_path = "s"$`},
		{files{properties: "spring.flyway.schemas=${app.schema:no}", yml: "app.schema: ${name:${NO}}\nname: s\nloop: ${loop}"}, all, `search_path = "s"`},
		{files{"resources/config/application.yml": "spring.flyway.schemas: s", yml: "spring.flyway.schemas: no"}, all, `search_path = "s"`},
		{files{yml: "spring.config.activate.on-profile: ${PROFILE:default}\nspring.flyway.target: 1"}, "a r z", "^$"},
		{files{yml: "spring.profiles.default: dev", dev: "spring.flyway.target: 1"}, "a r z", "^$"},
		{files{yml: "spring.profiles: {active: a, group: {a: [b], b: [a, dev]}}", dev: "spring.flyway.target: 1"}, "a r z", "^$"},
		{files{yml: "spring.profiles.active: my-dev\n---\nspring.config.activate.on-profile: (my-dev | test) & !ci\nspring.flyway.target: 1"}, "a r z", "^$"},
		{files{yml: "spring.profiles.active: dev\n---\nspring.config.activate.on-profile: dev & ci\nspring.flyway.target: 1"}, all, "^$"},
		{files{yml: "spring.config.import: optional:file:.env[.properties],configserver:x,classpath:mail.yml", "resources/mail.yml": "a: b"}, all, "^$"},
		{files{properties: "spring.flyway.enabled=true\nspring.flyway.locations=classpath:db/migration", "resources/db/migration/flyway.conf": "flyway.user=u", conf: "flyway.schemas=s"}, all, `search_path = "s"`},
		{files{properties: "spring.flyway.encoding=UTF-8 \nspring.flyway.target=1 "}, "a r z", "^$"},
	} {
		plan, err := readFlyway(test.files)
		require.NoError(t, err, test)
		require.Equal(t, test.want, describe(plan), test)
		require.Regexp(t, test.prepare, strings.Join(plan.Steps[0].Prepare, ";"), test)
	}
}

func TestOtherFlywaySettingsAreRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for want, configuration := range map[string]files{
		"V2__b.sql.conf: .*shouldExecute":          {flywayFolder + "/V2__b.sql.conf": "shouldExecute=${env}==prod"},
		"flyway.conf: .*target":                    {"resources/db/flyway.conf": "flyway.target=next"},
		"flyway.conf: .*cherryPick":                {"resources/db/flyway.conf": "flyway.cherryPick=1"},
		"flyway.toml: .*sqlMigrationPrefix":        {"resources/db/flyway.toml": "[flyway]\nsqlMigrationPrefix = \"M\""},
		"application.yaml: .*schemas":              {"resources/application.yaml": "spring.flyway.schemas: ${SCHEMA}"},
		"application.yml: .*spring.config.import":  {"resources/application.yml": "spring.config.import: classpath:db.yml", "resources/db.yml": "spring.flyway.schemas: s"},
		"application.yml: .*on-profile":            {"resources/application.yml": "spring.config.activate.on-profile: a |"},
		"application.yml: .*expand":                {"resources/application.yml": "spring.flyway.a: " + strings.Repeat("${spring.flyway.a}", 100)},
		"application.yml: line 1 isn't valid YAML": {"resources/application.yml": "spring.flyway: ["},
	} {
		_, err := readFlyway(configuration)
		require.Error(t, err, want)
		require.Regexp(t, want+".*simtest.Migrate", err.Error())
	}
}

func TestAYAMLErrorShowsNoValue(t *testing.T) {
	_, err := readFlyway(files{"resources/application.yml": "spring.datasource.password: *secret"})
	require.ErrorContains(t, err, "application.yml")
	require.NotContains(t, err.Error(), "secret")
}

func TestFlywaysPluginMayRepeatTheSettings(t *testing.T) {
	const plugin = "<artifactId>flyway-maven-plugin</artifactId><schemas>\n<schema>s</schema><schema>t</schema></schemas></plugin>"
	for _, test := range []struct {
		file, text string
		loads      bool
	}{
		{"pom.xml", "<flyway-maven-plugin.version>9</flyway-maven-plugin.version><plugin><target>17</target></plugin>", true},
		{"pom.xml", plugin, true},
		{"pom.xml", strings.Replace(plugin, ">t<", ">u<", 1), false},
		{"build.gradle", "flyway {\n schemas = ['s', 't']\n defaultSchema = 's'\n}", true},
		{"build.gradle", "flyway {\n schemas = ['s', 't', 'u']\n}", false},
	} {
		_, err := migration.Read(files{"m/V1__a.sql": "a", "flyway.conf": "flyway.schemas=s, t", test.file: test.text}.fs(), "", "m")
		require.Equal(t, test.loads, err == nil, "%s: %v", test.text, err)
	}
}

func TestAMissingFlywayLocationIsAWarning(t *testing.T) {
	plan, err := readFlyway(files{"resources/application.yml": "spring.flyway.locations: classpath:db/migration/{vendor},classpath:absent"})
	require.NoError(t, err)
	require.Equal(t, "a b r z", describe(plan))
	require.Len(t, plan.Warnings, 1)
	require.Contains(t, plan.Warnings[0], "absent")
}

func TestFlywaysInitSQLRunsOnce(t *testing.T) {
	plan, err := readFlyway(files{"resources/db/flyway.conf": "flyway.initSql=create role x; SET ROLE x"})
	require.NoError(t, err)
	require.Equal(t, []string{"create role x; SET ROLE x"}, plan.Steps[0].Prepare)
	for _, step := range plan.Steps[1:] {
		require.Equal(t, []string{"SET ROLE x"}, step.Prepare)
	}
}

func TestExcludedFlywayMigrationsDontRunAsPlainSQL(t *testing.T) {
	_, err := migration.Read(files{"V1__a.sql": "no", "V1__a.sql.conf": "shouldExecute=false"}.fs(), "")
	require.ErrorContains(t, err, "excludes every migration")
}

func TestRenamedFlywayMigrationsDontRunAsPlainSQL(t *testing.T) {
	_, err := migration.Read(files{"M1__a.sql": "no", "flyway.conf": "flyway.sqlMigrationPrefix=M"}.fs(), "")
	require.ErrorContains(t, err, "sqlMigrationPrefix")
}

func TestAModuleInheritsFlywaysPlugin(t *testing.T) {
	const folder = "services/a/src/main/resources/db/migration"
	for _, test := range []struct {
		file, text string
		loads      bool
	}{
		{"pom.xml", "<properties><flyway.schemas>app</flyway.schemas></properties>", false},
		{"services/gradle.properties", "flyway.schemas=app", false},
		{"build.gradle", "subprojects { flyway { schemas = ['app'] } }", false},
		{"build.gradle", "project(':b') { flyway { schemas = ['app'] } }", true},
	} {
		fsys := files{folder + "/V1__a.sql": "a", "services/a/pom.xml": "<flyway.user>u</flyway.user>", test.file: test.text}
		_, err := migration.Read(fsys.fs(), "", folder)
		if test.loads {
			require.NoError(t, err, test)
		} else {
			require.ErrorContains(t, err, test.file+": this value of Flyway's setting", test)
		}
	}
}

func TestFlywaysLocationsMayBeRelativeToTheProject(t *testing.T) {
	const resources = "src/main/resources/"
	for file, locations := range map[string]string{
		"application.properties":        "filesystem:" + resources + "db/migration,filesystem:" + resources + "db/dev",
		"config/application.properties": "classpath:db/migration,classpath:db/dev",
	} {
		fsys := files{resources + "db/migration/V1__a.sql": "a", resources + "db/dev/R__r.sql": "r", resources + file: "spring.flyway.locations=" + locations}
		plan, err := migration.Read(fsys.fs(), "", resources+"db/migration")
		require.NoError(t, err, file)
		require.Equal(t, "a r", describe(plan), file)
	}
}
