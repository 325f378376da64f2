# Builds the images of a node and of the operator with Docker, from the root of the repository:
#
#   docker buildx bake --file e2e/docker-bake.hcl
#
# To build for other platforms and push to your registry:
#
#   export REGISTRY=registry.example/reckon
#   docker buildx bake --file e2e/docker-bake.hcl --set '*.platform=linux/amd64,linux/arm64' --push

variable "REGISTRY" {
  default = "reckon.dev"
}

variable "VERSION" {
  default = "0.2.4"
}

group "default" {
  targets = ["node", "operator"]
}

target "node" {
  context    = "."
  dockerfile = "node/Dockerfile"
  tags       = ["${REGISTRY}/node:${VERSION}"]
}

target "operator" {
  context    = "."
  dockerfile = "operator/Dockerfile"
  tags       = ["${REGISTRY}/operator:${VERSION}"]
}
