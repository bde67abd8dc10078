variable "key" {
  type = string
}

terraform {
  encryption {
    key_provider "aws_kms" "keyward" {
      kms_key_id = var.key
      key_spec   = "AES_256"
      region     = "us-east-1"
    }
    method "aes_gcm" "state" {
      keys = key_provider.aws_kms.keyward
    }
    state {
      method   = method.aes_gcm.state
      enforced = true
    }
  }
}

output "password" {
  value = "correct horse"
}
