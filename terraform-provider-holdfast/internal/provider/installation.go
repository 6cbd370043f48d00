package provider

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"terraform-provider-holdfast/internal/api"
)

const streamBeganAtKey = "streamBeganAt"

const wrongPlaceAdvice = "Check the provider's url, token and project. To forget the resource, run: tofu state rm ADDRESS"

// checkInstallation returns an error unless a host or an account is found in, or has been removed from, the installation that the state is from.
// The API has no id of an installation. The time of a stream's first event serves as one, since events outlive what they are about.
func (h *holdfast) checkInstallation(ctx context.Context, all *diag.Diagnostics, store private, stream string, isFound bool) error {
	var page struct{ Items [1]struct{ At string } }
	err := h.Get(ctx, api.Path("facts", stream)+"?limit=1", &page)
	if err != nil && !api.HasCode(err, "forbidden", "unknown-stream") {
		return err
	}
	before, now := recall(ctx, all, store, streamBeganAtKey), page.Items[0].At
	canTell := before != "" && !api.HasCode(err, "forbidden")
	switch {
	case canTell && before != now:
		return errors.New("the state has it from another installation of Holdfast.\n" + wrongPlaceAdvice)
	case !canTell && !isFound:
		return errors.New("it was removed, or the state has it from another installation of Holdfast.\n" + wrongPlaceAdvice)
	case now != "":
		remember(ctx, all, store, streamBeganAtKey, now)
	}
	return nil
}

// rememberInstallation only warns, since an error would taint the new resource. The next refresh tries again.
func (h *holdfast) rememberInstallation(ctx context.Context, all *diag.Diagnostics, store private, stream string) {
	if err := h.checkInstallation(context.WithoutCancel(ctx), all, store, stream, true); err != nil {
		all.AddWarning("Cannot read the events of "+stream, sentence(err))
	}
}
