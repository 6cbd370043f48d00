package provider

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// Holdfast leaves alone what a document omits, also within an attribute. These functions keep a plan from showing it as removed.

// withLeftAlone completes a changed attribute with the prior values that the change keeps.
func withLeftAlone(name string, config, prior tftypes.Value) tftypes.Value {
	switch name {
	case "window", "backup_retention":
		isOff := config.Equal(values{}.object(config.Type()))
		return filled(config, prior, func(string) bool { return !isOff })
	case "second_repository":
		if config.Equal(values{}.object(config.Type())) {
			return config
		}
		return filledRepository(config, prior)
	case "cdc":
		return filled(config, prior, func(string) bool { return true })
	case "backups":
		if !valuesOf(config)["repositories"].IsKnown() {
			return config
		}
		repositories := repositoriesIn(config)
		for at, each := range repositories {
			if each.IsKnown() && !each.IsNull() {
				repositories[at] = filledRepository(each, sameKindIn(prior, each))
			}
		}
		return withRepositories(config, repositories)
	}
	return config
}

// filledRepository follows the API: a repository at another URL keeps only the schedule.
func filledRepository(config, prior tftypes.Value) tftypes.Value {
	given, before := valuesOf(config), valuesOf(prior)
	return filled(config, prior, func(field string) bool {
		switch field {
		case "every":
			return !given.has("at") || before.text("every") != "off"
		case "at":
			return given.text("every") != "off"
		}
		return !given.has("url") || given["url"].Equal(before["url"])
	})
}

// filled gives prior's value to the omitted fields that are kept. While any field is unknown, so is what is kept.
func filled(config, prior tftypes.Value, isKept func(field string) bool) tftypes.Value {
	result, before := valuesOf(config), valuesOf(prior)
	for field := range result {
		if !result.has(field) && !config.IsFullyKnown() {
			result.setUnknown(field)
		} else if !result.has(field) && before.has(field) && isKept(field) {
			result[field] = before[field]
		}
	}
	return result.object(config.Type())
}

// withoutUnlisted keeps the priorities, extensions, repositories, publications and slots that others have added out of the state, since no apply removes them.
func withoutUnlisted(name string, actual, prior tftypes.Value) tftypes.Value {
	switch {
	case name == "priorities":
		listed := values{}
		for node := range valuesOf(prior) {
			listed.setText(node, cmp.Or(valuesOf(actual).text(node), "normal"))
		}
		return tftypes.NewValue(prior.Type(), map[string]tftypes.Value(listed))
	case name == "extensions" && !actual.IsNull():
		isUnlisted := func(each tftypes.Value) bool { return !slices.ContainsFunc(as[[]tftypes.Value](prior), each.Equal) }
		return tftypes.NewValue(actual.Type(), slices.DeleteFunc(slices.Clone(as[[]tftypes.Value](actual)), isUnlisted))
	case name == "backups" && !actual.IsNull():
		listed := []tftypes.Value{}
		for _, each := range repositoriesIn(prior) {
			if found := sameKindIn(actual, each); !found.IsNull() {
				listed = append(listed, found)
			}
		}
		return withRepositories(actual, listed)
	case name == "cdc" && !actual.IsNull():
		lists := valuesOf(prior)
		for list, entries := range lists {
			if lists.has(list) {
				isGone := func(each tftypes.Value) bool { return !hasCaptured(actual, list, each) }
				lists[list] = tftypes.NewValue(entries.Type(), slices.DeleteFunc(slices.Clone(as[[]tftypes.Value](entries)), isGone))
			}
		}
		return lists.object(actual.Type())
	}
	return actual
}

// hasCaptured reports whether cdc lists the entry. A slot's name is unique in its cluster, and a publication's only in its database.
func hasCaptured(cdc tftypes.Value, list string, entry tftypes.Value) bool {
	databaseOf := func(each tftypes.Value) string { return cmp.Or(valuesOf(each).text("database"), "app") }
	return slices.ContainsFunc(as[[]tftypes.Value](valuesOf(cdc)[list]), func(each tftypes.Value) bool {
		return valuesOf(each).text("name") == valuesOf(entry).text("name") && (list == "slots" || databaseOf(each) == databaseOf(entry))
	})
}

// refuseCaptureDrops is needed because a changed list must be planned as it is written. A slot that only seems dropped would retain WAL unnoticed.
func (p clusterPlan) refuseCaptureDrops() {
	if !p.prior.has("cdc") || !p.planned["cdc"].IsFullyKnown() {
		return
	}
	for list, entries := range valuesOf(p.prior["cdc"]) {
		for _, each := range as[[]tftypes.Value](entries) {
			if hasCaptured(p.planned["cdc"], list, each) {
				continue
			}
			name, command := valuesOf(each).text("name"), "disable "+p.prior.text("name")
			if list == "slots" {
				command = fmt.Sprintf("drop-slot %s --slot %s", p.prior.text("name"), name)
			}
			detail := "No apply drops it, since a consumer may need it. Keep it in the list, or first run: holdfast clusters cdc " + command
			p.all.AddAttributeError(path.Root("cdc"), fmt.Sprintf("Cannot remove %s from cdc.%s", name, list), detail)
		}
	}
}

// warnOfKeptPriorities is needed because a changed map must be planned as it is written, which shows an omitted node as removed.
func (p clusterPlan) warnOfKeptPriorities() {
	if !p.config.has("priorities") || !p.config["priorities"].IsKnown() {
		return
	}
	before := valuesOf(p.prior["priorities"])
	for node := range before {
		if !valuesOf(p.config["priorities"]).has(node) && before.text(node) != "normal" {
			p.all.AddAttributeWarning(path.Root("priorities"), node+" keeps its priority", `To remove a priority, set it to "normal".`)
		}
	}
}

// repositoriesIn returns a copy.
func repositoriesIn(backups tftypes.Value) []tftypes.Value {
	return slices.Clone(as[[]tftypes.Value](valuesOf(backups)["repositories"]))
}

func withRepositories(backups tftypes.Value, repositories []tftypes.Value) tftypes.Value {
	return values{"repositories": tftypes.NewValue(valuesOf(backups)["repositories"].Type(), repositories)}.object(backups.Type())
}

// sameKindIn returns null if backups has no repository of that kind.
func sameKindIn(backups, repository tftypes.Value) tftypes.Value {
	for _, each := range repositoriesIn(backups) {
		if valuesOf(each).text("kind") == valuesOf(repository).text("kind") {
			return each
		}
	}
	return tftypes.NewValue(repository.Type(), nil)
}
