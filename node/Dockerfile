# syntax=docker/dockerfile:1
# The image of a node: the static programs `reckon-node` and `reckon`, and the certificate authorities that they trust.
#
#   docker buildx build --platform linux/amd64,linux/arm64 --file node/Dockerfile --tag reckon.dev/node:0.3.0 .
#   docker run --publish 127.0.0.1:7430:7430 reckon.dev/node:0.3.0 dev
#
# `--target connect` builds the image of `reckon-connect` instead.
# `e2e/docker-bake.hcl` builds all images with one command, and `cargo images` without Docker.
# The compiler runs on the platform of the build machine and cross-compiles, which is many times faster than emulation.

FROM --platform=$BUILDPLATFORM rust:1.100-slim-trixie AS sources
ARG TARGETARCH
WORKDIR /reckon
# A C compiler and libc for the target: cryptography is partly C and assembly, and libc is linked in.
# The allocator jemalloc is built with make.
RUN case "$TARGETARCH" in \
      amd64) triple=x86_64-unknown-linux-gnu gnu=x86-64-linux-gnu cc=x86_64-linux-gnu-gcc ;; \
      arm64) triple=aarch64-unknown-linux-gnu gnu=aarch64-linux-gnu cc=aarch64-linux-gnu-gcc ;; \
      *) echo "no image for $TARGETARCH" >&2; exit 1 ;; \
    esac \
    && apt-get update \
    && if [ "$(dpkg --print-architecture)" = "$TARGETARCH" ]; \
       then packages="ca-certificates make gcc libc6-dev"; \
       else packages="ca-certificates make gcc-$gnu libc6-dev-$TARGETARCH-cross"; fi \
    && apt-get install --yes --no-install-recommends $packages \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add "$triple" \
    && printf 'export TRIPLE=%s\nexport CC_%s=%s\nexport CARGO_TARGET_%s_LINKER=%s\nexport CARGO_TARGET_%s_RUSTFLAGS="-C target-feature=+crt-static"\n' \
       "$triple" "$(echo $triple | tr - _)" "$cc" \
       "$(echo $triple | tr a-z- A-Z_)" "$cc" "$(echo $triple | tr a-z- A-Z_)" > /target.sh
COPY . .

FROM sources AS build-connect
ARG TARGETARCH
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/reckon/target,id=reckon-target-$TARGETARCH,sharing=locked \
    . /target.sh \
    && cargo build --release --locked --target "$TRIPLE" --package reckon-connect \
    && cp "target/$TRIPLE/release/reckon-connect" /

FROM scratch AS connect
COPY --from=build-connect /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build-connect /reckon-connect /
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/reckon-connect"]

FROM sources AS build
ARG TARGETARCH
# Without the default features: `kubectl reckon` is not needed in a pod.
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/reckon/target,id=reckon-target-$TARGETARCH,sharing=locked \
    . /target.sh \
    && cargo build --release --locked --target "$TRIPLE" --package reckon-node --package reckon-cli --bins \
         --no-default-features --features reckon-node/jemalloc \
    && mkdir --parents /out/data && cp "target/$TRIPLE/release/reckon-node" "target/$TRIPLE/release/reckon" /out/

FROM scratch
# For connections to sinks and object stores.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/reckon-node /out/reckon /
# The folder of the data, without a volume or with an empty one.
COPY --from=build --chown=65532:65532 /out/data /data
ENV PATH=/
# For `dev`: published ports lead to the address of the container, not to its loopback interface.
# `--publish` decides which networks reach the store.
ENV RECKON_DEV_HOST=:: RECKON_DEV_INSECURE=true RECKON_DEV_DATA=/data
USER 65532:65532
EXPOSE 7430 7431 7432
ENTRYPOINT ["/reckon-node"]
