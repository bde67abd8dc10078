# TestGuardrailRecipes adds the accounts and guardrails from the manual.

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true
}

output "accounts" {
  value = { for name, account in aws_organizations_account.team : name => account.id }
}
