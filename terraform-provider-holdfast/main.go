// Command terraform-provider-holdfast is the plugin that OpenTofu and Terraform start.
package main

import (
	"context"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"terraform-provider-holdfast/internal/provider"
)

// The domain .invalid never resolves, so nobody can publish another provider under this address.
const address = "holdfast.invalid/holdfast/holdfast"

func main() {
	if err := providerserver.Serve(context.Background(), provider.New, providerserver.ServeOpts{Address: address}); err != nil {
		log.Fatal(err)
	}
}
