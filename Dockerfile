# syntax=docker/dockerfile:1
# The optimised binary with both engines on a small Debian.
#
#   docker build -t tidemark --build-arg SOURCE_COMMIT=$(git rev-parse --short HEAD) .
#   docker run -v tidemark:/var/lib/tidemark -p 7400:7400 \
#       -e TIDEMARK_LISTEN=0.0.0.0:7400 -e TIDEMARK_INSECURE=true tidemark
#
# These two variables open the node to anyone who can reach it, without TLS or authentication, so the image does not set
# them. docs/operations/security.md shows how to secure a node.

ARG RUNTIME=debian:bookworm-slim

FROM rust:1.100.1-bookworm AS build
WORKDIR /src
COPY rust-toolchain.toml ./
# Installs the components that the tool chain file names.
RUN cargo --version
# RocksDB by itself: this layer is built again only when its version or the scripts change.
COPY scripts scripts
COPY storage/rocksdb-lib storage/rocksdb-lib
RUN scripts/system-packages.sh rocksdb && scripts/setup/rocksdb-lib.sh
COPY . .
# For `tidemark --version`: the context has no .git.
ARG SOURCE_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    scripts/with-rocksdb.sh cargo build --locked --profile dist -p tidemark-node --features full \
    && mkdir /out && objcopy --strip-debug target/dist/tidemark /out/tidemark

FROM ${RUNTIME}
# For https:// URLs without a ca of their own.
RUN [ -s /etc/ssl/certs/ca-certificates.crt ] \
    || { apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*; }
RUN groupadd --gid 10001 tidemark && useradd --uid 10001 --gid 10001 --home-dir /var/lib/tidemark --create-home tidemark
COPY --from=build /out/tidemark /usr/local/bin/tidemark
# Numeric, so that Kubernetes can check runAsNonRoot.
USER 10001:10001
WORKDIR /var/lib/tidemark
ENV TIDEMARK_DATA_DIR=/var/lib/tidemark/data
VOLUME /var/lib/tidemark
EXPOSE 7400 7401
# The node hands leadership over and flushes within ten seconds.
STOPSIGNAL SIGTERM
# It finds the node through the same variables, and does not see its flags.
HEALTHCHECK --interval=10s --start-period=5m CMD ["tidemark", "health"]
ENTRYPOINT ["tidemark"]
CMD ["server"]
