terraform {
  required_version = ">= 1.11"
  required_providers {
    holdfast = { source = "holdfast.invalid/holdfast/holdfast" }
  }
}

# Reads HOLDFAST_API_URL and HOLDFAST_TOKEN_FILE.
provider "holdfast" {}

resource "holdfast_cluster" "shop" {
  name    = "shop"
  engine  = "postgresql"
  version = "18"
  nodes   = 2

  parameters             = { work_mem = "8MB" }
  window                 = { day = "sunday", time = "03:00", length = "120m" }
  termination_protection = true
}

resource "holdfast_user" "service" {
  for_each   = toset(["orders", "reports"])
  cluster_id = holdfast_cluster.shop.id
  name       = each.key
}

resource "holdfast_database" "service" {
  for_each   = holdfast_user.service
  cluster_id = holdfast_cluster.shop.id
  name       = each.key
  owner      = each.value.name
}

output "address" {
  value = "${holdfast_cluster.shop.host}:${holdfast_cluster.shop.port}"
}
