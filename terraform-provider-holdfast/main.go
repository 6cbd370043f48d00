// Command terraform-provider-holdfast is the plugin that OpenTofu and Terraform start.
package main

import (
	"log"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"

	"terraform-provider-holdfast/internal/provider"
)

// The domain .invalid never resolves, so nobody can publish another provider under this address.
const address = "holdfast.invalid/holdfast/holdfast"

func main() {
	if err := tf6server.Serve(address, provider.NewServer); err != nil {
		log.Fatal(err)
	}
}
