# Builds the images of Reckon with Docker, from the root of the repository:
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
  default = "0.3.0"
}

group "default" {
  targets = ["node", "operator", "connect"]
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

target "connect" {
  context    = "."
  dockerfile = "node/Dockerfile"
  target     = "connect"
  tags       = ["${REGISTRY}/connect:${VERSION}"]
}
