# One image for all of Holdfast's services and its command line; see docs/how-to/run-in-production.md.
# A change of the sources repeats only the stage `build`, and `tools` if it touches what that stage copies.
ARG BASE_IMAGE=node:26-bookworm-slim

FROM ${BASE_IMAGE} AS system
RUN apt-get -q -o Acquire::Retries=3 update \
 && DEBIAN_FRONTEND=noninteractive apt-get -q -y -o Acquire::Retries=3 install --no-install-recommends \
      age borgbackup ca-certificates curl haproxy openssh-client openssl pv rclone tini tzdata zstd \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
WORKDIR /opt/holdfast

FROM system AS packages
COPY .npmrc package.json package-lock.json ./
COPY activities/package.json activities/
COPY client/package.json client/
COPY domain/package.json domain/
COPY engines/package.json engines/
COPY infra/package.json infra/
COPY services/api/package.json services/api/
COPY services/cli/package.json services/cli/
COPY services/dashboard/package.json services/dashboard/
COPY services/projector/package.json services/projector/
COPY services/worker/package.json services/worker/
COPY test/package.json test/
COPY workflows/package.json workflows/
# Not `npm ci`: see docs/contributing/testing.md.
RUN npm install --no-save --ignore-scripts --fetch-retries=5 --loglevel=error && npm cache clean --force

# PostgreSQL 18, for the backup of the control plane and for `holdfast psql`. The programs of backups are Debian's, and on x86-64 the pinned rclone.
FROM packages AS tools
COPY domain/src domain/src
COPY infra/src/configuration/unlinked-file.ts infra/src/configuration/
COPY infra/src/processes infra/src/processes
COPY infra/src/scripts infra/src/scripts
COPY infra/src/toolchain infra/src/toolchain
RUN node --import=tsx --conditions=holdfast-source --input-type=module --eval " \
      import { ensureNewestPostgresql, ensureTools, fetchRclone } from '@holdfast/infra/toolchain'; \
      console.log('rclone:', (await fetchRclone('/opt/holdfast/tools', async () => 'zstd'))?.binDirectory ?? 'from Debian'); \
      for (const ensure of [ensureTools, ensureNewestPostgresql]) await ensure('/opt/holdfast/tools', console.log);" \
 && rm tools/python/bin/temporal \
 && for name in age borg rclone ssh; do mkdir -p tools/backup/$name && ln -s /usr/bin tools/backup/$name/bin; done

FROM packages AS build
COPY . .
# The image runs the package that `npm pack` makes. That has Temporal's library for each processor.
RUN npm pack --loglevel=error && mkdir /built && tar -x -f holdfast-*.tgz -C /built --strip-components=1 && mv /built/deploy /built/dist/ \
 && find /built/dist/node_modules/@temporalio/core-bridge/releases -mindepth 1 -maxdepth 1 ! -name "$(uname -m)-unknown-linux-gnu" -exec rm -r {} + \
 && chmod -R a+rX /built && chmod a+x /built/dist/deploy/container.sh

FROM system
# A new volume takes its owner from the folder that it is mounted on. /backups belongs to root, so that no backup is written into a volume.
RUN install -d -o node -g node /var/lib/holdfast && install -d /backups && install -d -o node -g node -m 0700 /var/lib/holdfast-private \
 && ln -s deploy/container.sh holdfast && ln -s /opt/holdfast/holdfast /usr/local/bin/holdfast
COPY --from=tools /opt/holdfast/tools tools
COPY --from=build /built/dist ./
ENV HOLDFAST_HOME=/var/lib/holdfast HOLDFAST_TOOLS=/opt/holdfast/tools HOLDFAST_TOKEN_FILE=/var/lib/holdfast-private/admin-token \
    HOLDFAST_PARTS=none HOLDFAST_PROVIDERS=ssh HOLDFAST_API_HOST=0.0.0.0 HOLDFAST_MONITORING_ADDRESS=0.0.0.0:7410
USER 1000:1000
ENTRYPOINT ["tini", "--", "holdfast"]
CMD ["help"]
