# The image of a node. Put the package beside this file, then build:
#
#   npm pack --pack-destination deploy    # in a checkout
#   docker build --tag althing:0.8.0 deploy
ARG BASE=node:26-alpine

FROM ${BASE} AS install
ARG VERSION=0.8.0
COPY althing-${VERSION}.tgz /tmp/althing.tgz
RUN npm install --prefix /opt/althing --omit=dev --ignore-scripts --no-audit --no-fund /tmp/althing.tgz
# A node needs neither the type declarations nor the manual.
RUN cd /opt/althing/node_modules \
  && rm -rf @types undici-types althing/docs althing/deploy \
  && find . -name '*.d.ts' -delete

FROM ${BASE}
COPY --from=install /opt/althing/node_modules /opt/althing/node_modules
# A new volume takes the owner of the folder that it covers.
RUN mkdir -p /var/lib/althing /var/backups/althing /etc/althing \
  && chown 1000:1000 /var/lib/althing /var/backups/althing /etc/althing
ENV PATH=/opt/althing/node_modules/.bin:${PATH}
ENV ALTHING_URL=althing://127.0.0.1:7400
# A number, so that Kubernetes can tell that it is not root.
USER 1000:1000
VOLUME /var/lib/althing
EXPOSE 7400 7500
# No shell and no npx in between: the node itself gets the signal, and hands over for up to 10 s.
STOPSIGNAL SIGTERM
# Not /ready: a node without a quorum must not be restarted.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m --retries=6 \
  CMD ["wget", "-q", "-Y", "off", "-O", "/dev/null", "http://127.0.0.1:7500/health"]
ENTRYPOINT ["althing"]
# A cluster of one node. It does not start without a secret.
CMD ["node", "--advertise=127.0.0.1:7400", "--members=1=127.0.0.1:7400", "--listen=0.0.0.0:7400", \
  "--http=127.0.0.1:7500", "--data=/var/lib/althing/node", "--secret-file=/etc/althing/cluster.secret"]
