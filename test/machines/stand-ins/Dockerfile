# Stand-ins for the images that docker-compose.yml and the Dockerfile name, for computers that reach no registry.
# ../stand-ins.ts fills the context with programs. Each stand-in has the user, paths and variables of the real image.
ARG DEBIAN

# With this computer's package sources and certificate authorities.
FROM ${DEBIAN} AS debian
COPY debian/ /
RUN echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/stand-in && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
ENV NODE_EXTRA_CA_CERTS=/etc/host-authorities.crt PIP_CERT=/etc/host-authorities.crt

# node:26-bookworm-slim
FROM debian AS node
RUN apt-get -q update && apt-get -q -y install --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists/*
COPY node/ /usr/local/
RUN useradd --uid 1000 --create-home node && ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm

FROM debian AS with-postgresql
COPY postgresql/ /opt/postgresql/
ENV PATH=/opt/postgresql/bin:$PATH

# postgres:18
FROM with-postgresql AS postgres
RUN useradd --system --uid 999 postgres && install -d -o postgres -m 1777 /var/lib/postgresql
COPY postgres.sh /usr/local/bin/docker-entrypoint.sh
ENV PGDATA=/var/lib/postgresql/18/docker
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]

# temporalio/server and temporalio/admin-tools. Their `nc` is BusyBox's.
FROM with-postgresql AS temporal
RUN apt-get -q -o Acquire::Retries=3 update && apt-get -q -y -o Acquire::Retries=3 install --no-install-recommends netcat-openbsd \
 && useradd --uid 1000 --create-home temporal
COPY temporal-sql-tool.sh /usr/local/bin/temporal-sql-tool
COPY temporal-server.sh /usr/local/bin/temporal-server
COPY temporal/ /
WORKDIR /etc/temporal
USER temporal
CMD ["temporal-server", "start"]
