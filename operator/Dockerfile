# syntax=docker/dockerfile:1
# The image of the operator: the static program `reckon-operator`.
#
#   docker buildx build --platform linux/amd64,linux/arm64 --file operator/Dockerfile --tag reckon.dev/operator:0.3.0 .
#
# `e2e/docker-bake.hcl` builds this image and that of a node with one command, and `cargo images` without Docker.
# The compiler runs on the platform of the build machine and cross-compiles, which is many times faster than emulation.

FROM --platform=$BUILDPLATFORM rust:1.100-slim-trixie AS build
ARG TARGETARCH
WORKDIR /reckon
# A C compiler and libc for the target: cryptography is partly C and assembly, and libc is linked in.
RUN case "$TARGETARCH" in \
      amd64) triple=x86_64-unknown-linux-gnu gnu=x86-64-linux-gnu cc=x86_64-linux-gnu-gcc ;; \
      arm64) triple=aarch64-unknown-linux-gnu gnu=aarch64-linux-gnu cc=aarch64-linux-gnu-gcc ;; \
      *) echo "no image for $TARGETARCH" >&2; exit 1 ;; \
    esac \
    && apt-get update \
    && if [ "$(dpkg --print-architecture)" = "$TARGETARCH" ]; \
       then packages="gcc libc6-dev"; else packages="gcc-$gnu libc6-dev-$TARGETARCH-cross"; fi \
    && apt-get install --yes --no-install-recommends $packages \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add "$triple" \
    && printf 'export TRIPLE=%s\nexport CC_%s=%s\nexport CARGO_TARGET_%s_LINKER=%s\nexport CARGO_TARGET_%s_RUSTFLAGS="-C target-feature=+crt-static"\n' \
       "$triple" "$(echo $triple | tr - _)" "$cc" \
       "$(echo $triple | tr a-z- A-Z_)" "$cc" "$(echo $triple | tr a-z- A-Z_)" > /target.sh
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/reckon/target,id=reckon-target-$TARGETARCH,sharing=locked \
    . /target.sh \
    && cargo build --release --locked --target "$TRIPLE" --package reckon-operator --bins \
    && mkdir /out && cp "target/$TRIPLE/release/reckon-operator" /out/

FROM scratch
COPY --from=build /out/reckon-operator /
ENV PATH=/
USER 65532:65532
EXPOSE 7440
ENTRYPOINT ["/reckon-operator"]
