package server

import (
	"context"

	"keyward/internal/installation"
)

// An installation has one home: the first account and the Region of the example. The first start decides both. With another home, a later
// start would not find the example. So it ignores other flags.

// openHome stores or reads the Region of the home, and sets the organization. The account must be known.
func (i *core) openHome(ctx context.Context) error {
	region, err := i.data.DB.InitSetting(ctx, installation.RegionSetting, []byte(i.data.Home.Region))
	if err != nil {
		return err
	}
	i.data.Home.Region = string(region)
	for _, flag := range []struct{ name, given, used, instead string }{
		{"--region", i.common.Region, i.data.Home.Region, "clients choose any Region with AWS_REGION"},
		{"--account", i.common.Account, i.data.Home.Account, "keyward admin create-account creates an additional account"},
	} {
		if flag.given != "" && flag.given != flag.used {
			i.common.Log.Warn("only the first start chooses "+flag.name, "ignored", flag.given, "used", flag.used, "instead", flag.instead)
		}
	}
	if i.common.Organization == "" {
		return nil
	}
	return i.identity.SetOrganization(ctx, i.common.Organization)
}
